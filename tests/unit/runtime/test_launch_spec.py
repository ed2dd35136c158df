"""From the kubelet's configuration to what the launcher is told."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from kubette.cri import api_pb2
from kubette.runtime.errors import CriError
from kubette.runtime.image import image_catalogue
from kubette.runtime.launch import accounts, capabilities, launch_spec, sysctls
from kubette.runtime.user_namespaces import membership, requests

IMAGE = image_catalogue.Image(
    "x", entrypoint=("/entry",), command=("default",), env=(("PATH", "/bin"), ("A", "image")), user="101"
)
WORDS = st.lists(st.text(min_size=1, max_size=3), max_size=3)


@given(WORDS, WORDS)
def test_command_and_args_follow_the_documented_table(command: list[str], args: list[str]) -> None:
    given_ = launch_spec.argv(api_pb2.ContainerConfig(command=command, args=args), IMAGE)
    if command:
        assert given_ == command + args
    elif args:
        assert given_ == ["/entry", *args]
    else:
        assert given_ == ["/entry", "default"]


def test_an_image_without_command_needs_one() -> None:
    with pytest.raises(CriError, match="no command specified"):
        launch_spec.argv(api_pb2.ContainerConfig(), image_catalogue.Image("x"))


def test_the_pods_environment_wins_over_the_images() -> None:
    config = api_pb2.ContainerConfig(envs=[api_pb2.KeyValue(key="A", value=b"pod")])
    assert launch_spec.environment(config, IMAGE, "v1", "web-0") == {"PATH": "/bin", "A": "pod", "HOSTNAME": "web-0"}


def test_user_is_the_pods_else_the_images_else_root() -> None:
    context = api_pb2.LinuxContainerSecurityContext(run_as_user=api_pb2.Int64Value(value=0))
    own = api_pb2.ContainerConfig(linux=api_pb2.LinuxContainerConfig(security_context=context))
    assert launch_spec.process(own, IMAGE)["user"] == "0"
    assert launch_spec.process(api_pb2.ContainerConfig(), IMAGE)["user"] == "101"
    assert launch_spec.process(api_pb2.ContainerConfig(), image_catalogue.Image("x"))["user"] == "0"


def test_what_is_not_supported_is_refused_not_ignored() -> None:
    context = api_pb2.LinuxContainerSecurityContext(
        seccomp=api_pb2.SecurityProfile(profile_type=api_pb2.SecurityProfile.Localhost, localhost_ref="x")
    )
    with pytest.raises(CriError, match="seccomp"):
        launch_spec.check_supported(
            api_pb2.ContainerConfig(linux=api_pb2.LinuxContainerConfig(security_context=context))
        )


@pytest.mark.parametrize(
    ("mount", "text"),
    [
        (api_pb2.Mount(recursive_read_only=True), "conflicts with RW mount"),
        (
            api_pb2.Mount(recursive_read_only=True, readonly=True, propagation=api_pb2.PROPAGATION_BIDIRECTIONAL),
            "needs private propagation",
        ),
    ],
)
def test_a_recursive_read_only_mount_that_could_not_stay_so_is_refused(mount: api_pb2.Mount, text: str) -> None:
    with pytest.raises(CriError, match=text):
        launch_spec.check_supported(api_pb2.ContainerConfig(mounts=[mount]))


def test_resolv_conf_is_written_as_upstream_writes_it() -> None:
    dns = api_pb2.DNSConfig(servers=["10.96.0.10"], searches=["a.svc", "svc"], options=["ndots:5"])
    assert launch_spec.resolv_conf(dns) == "search a.svc svc\nnameserver 10.96.0.10\noptions ndots:5\n"


def test_sandbox_shares_with_the_machine_exactly_what_was_asked() -> None:
    def namespaces(**options: api_pb2.NamespaceMode) -> dict[str, str | None]:
        context = api_pb2.LinuxSandboxSecurityContext(namespace_options=api_pb2.NamespaceOption(**options))  # type: ignore[arg-type]
        config = api_pb2.PodSandboxConfig(linux=api_pb2.LinuxPodSandboxConfig(security_context=context))
        found: dict[str, str | None] = launch_spec.sandbox(config, "/run/netns/x", "h", {})["namespaces"]
        return found

    assert namespaces(pid=api_pb2.CONTAINER) == {"net": "/run/netns/x", "ipc": "new", "uts": "new", "pid": None}
    assert namespaces(pid=api_pb2.POD)["pid"] == "new"
    assert namespaces(network=api_pb2.NODE)["uts"] is None


def test_capabilities_add_drop_and_all() -> None:
    assert capabilities.effective([], []) == [n for n in capabilities.NAMES if n in capabilities.DEFAULT]
    assert capabilities.effective(["NET_BIND_SERVICE"], ["all"]) == ["NET_BIND_SERVICE"]
    assert "CHOWN" not in capabilities.effective(["ALL"], ["CAP_CHOWN"])
    assert capabilities.mask(["CHOWN", "KILL"]) == 0b100001
    with pytest.raises(ValueError, match='unknown capability "CAP_FLY"'):
        capabilities.effective(["FLY"], [])


TABLES = accounts.Tables("broken\napp:x:7:8::/srv:/bin/sh\n", "staff:x:50:other,app\nwheel:x:10:\n")


@pytest.mark.parametrize(
    ("of_image", "context", "who"),
    [
        ("app", {}, ("7", [8, 50], "/srv")),
        ("app:wheel", {"run_as_username": "app"}, ("7", [10, 50], "/srv")),
        ("app:wheel", {"run_as_user": {"value": 9}}, ("9", [0], "/")),
        (
            "",
            {"run_as_user": {"value": 7}, "run_as_group": {"value": 3}, "supplemental_groups": [4]},
            ("7", [3, 50, 4], "/srv"),
        ),
        ("app", {"supplemental_groups_policy": api_pb2.Strict}, ("7", [8], "/srv")),
    ],
)
def test_user_and_groups_are_looked_up_in_the_image(of_image: str, context: dict[str, object], who: object) -> None:
    made = launch_spec.process(
        api_pb2.ContainerConfig(linux={"security_context": context}), image_catalogue.Image("x", user=of_image), TABLES
    )
    assert (made["user"], made["groups"], made["home"]) == who


@pytest.mark.parametrize(
    ("of_image", "why"), [("nosuch", "unable to find user nosuch"), ("app:nosuch", "unable to find group nosuch")]
)
def test_a_name_that_the_image_does_not_know_is_refused(of_image: str, why: str) -> None:
    with pytest.raises(CriError, match=why):
        launch_spec.process(api_pb2.ContainerConfig(), image_catalogue.Image("x", user=of_image), TABLES)


def _spec(config, image=IMAGE, binds=()):
    places = dict.fromkeys(("layer", "fallback_layer", "rootfs", "shm", "pid_file", "error_file"), "")
    content = launch_spec.catalogue_content(image, "python", list(binds), {}, None)
    return launch_spec.container(config, image, "", "web", {}, places | {"etc": {"/etc/hosts": "/pod"}}, content)


def test_a_containers_own_settings_replace_the_defaults():
    plain = _spec(api_pb2.ContainerConfig())
    assert (plain["masked"], plain["readonly_paths"]) == (launch_spec.MASKED_PATHS, launch_spec.READONLY_PATHS)
    assert (plain["process"]["oom_score_adj"], plain["process"]["no_new_privs"]) == (None, False)
    assert plain["root"]["directories"]["/root"] == 0o700
    linux = {"security_context": {"readonly_paths": ["/a"]}, "resources": {"oom_score_adj": 7}}
    mounts = [{"container_path": "/etc/hosts", "host_path": "/kubelet"}]
    own = _spec(api_pb2.ContainerConfig(linux=linux, mounts=mounts), binds=["/root/python"])
    assert (own["readonly_paths"], own["process"]["oom_score_adj"]) == (["/a"], 7)
    assert [mount["source"] for mount in own["mounts"]] == ["/kubelet"]
    assert own["root"]["directories"]["/root"] == 0o711


def test_an_entrys_scripts_are_executable_and_its_programs_must_exist():
    files = launch_spec.image_files(image_catalogue.Image("x/agnhost", files=(("/a", "#!"), ("/b", ""), ("/c/", ""))))
    assert (files["/a"]["mode"], files["/b"]["mode"], files["/c"]) == (0o755, 0o644, {"directory": True})
    assert "user-defined-in-image" in files["/etc/passwd"]["content"]
    with pytest.raises(CriError, match="ours:gone, which is not installed"):
        launch_spec.program_files(image_catalogue.Image("x", programs=(("/a", "ours:gone"),)), "python", {})


def test_a_group_needs_a_user_and_a_user_namespace_one_mapping_from_zero():
    for context, message in (
        ({"run_as_group": {"value": 1}}, "run as user is required"),
        ({"namespace_options": {"userns_options": {"mode": api_pb2.NODE, "uids": [{}]}}}, "takes no mappings"),
        ({"namespace_options": {"userns_options": {"uids": [{"length": 1}]}}}, "exactly one gid"),
        ({"namespace_options": {"userns_options": {"uids": [{"length": 1, "container_id": 1}]}}}, "exactly one uid"),
    ):
        with pytest.raises(CriError, match=message):
            launch_spec.check_supported(api_pb2.ContainerConfig(linux={"security_context": context}))


def test_a_container_in_a_user_namespace_keeps_to_the_pods_ids():
    users = api_pb2.UserNamespace(uids=[{"host_id": 1000, "length": 200}], gids=[{"host_id": 2000, "length": 200}])
    context = {"namespace_options": {"userns_options": users}, "supplemental_groups": [199]}
    config = api_pb2.ContainerConfig(linux={"security_context": context}, mounts=[{"container_path": "/v"}])
    requests.check_container(config, users)
    spec = _spec(config)
    requests.apply(spec, config, users, "/userns")
    assert {mount["target"]: mount["idmapped"] for mount in spec["mounts"]} == {"/etc/hosts": True, "/v": False}
    namespace = membership.of_process(spec["process"])
    assert (namespace.on_machine(199, 200), namespace.on_machine(200, 199)) == ((1199, 67534), (66534, 2199))
    config.linux.security_context.supplemental_groups.append(200)
    with pytest.raises(CriError, match="the group 200 is outside"):
        requests.apply(_spec(config), config, users, "/userns")
    config.mounts[0].uidMappings.add(length=5)
    with pytest.raises(CriError, match='the mount at "/v" differ'):
        requests.check_container(config, users)


def test_a_sysctl_needs_the_namespace_that_isolates_it():
    names = {"ipc": "fs.mqueue.msg_max", "net": "net/core/somaxconn", "uts": "kernel.domainname"}
    for kind, allowed in names.items():
        namespaces = dict.fromkeys(names) | {kind: "new"}
        assert [name for name in names.values() if not sysctls.refusal(name, namespaces)] == [allowed]
