"""What a container is given when it starts, and what its pod shows when it cannot start."""

import base64
import json

import pytest

from harness.nodes.kubelet_in_process import NODE_IP, api_object, command, container, pod
from kubette.stdx import id_maps

pytestmark = pytest.mark.slow


def encoded(text):
    return base64.b64encode(text.encode()).decode()


def variable(name, kind, /, **reference):
    return {"name": name, "valueFrom": {kind: reference}}


def variables(config):
    return {one.key: one.value.decode() for one in config.envs}


def test_a_container_waits_for_the_sources_of_its_variables(node):
    env = [
        variable("WORD", "secretKeyRef", name="one", key="k"),
        variable("COLOUR", "configMapKeyRef", name="one", key="k"),
        variable("ABSENT", "configMapKeyRef", name="none", key="k", optional=True),
        variable("POD", "fieldRef", fieldPath="status.podIP"),
        variable("HOST", "fieldRef", fieldPath="status.hostIP"),
        variable("CPUS", "resourceFieldRef", resource="limits.cpu"),
    ]
    sources = [{"prefix": "C_", "configMapRef": {"name": "all"}}, {"prefix": "S_", "secretRef": {"name": "all"}}]
    node.create(api_object("Service", "db", spec={"clusterIP": "10.96.0.5", "ports": [{"port": 1}]}))
    node.create(*(api_object("Secret", name, stringData={"k": "s"}) for name in ("one", "all")))
    node.create(api_object("ConfigMap", "all", data={"k": "c"}))
    node.create(pod(container(env=env, envFrom=sources), enableServiceLinks=False))
    assert node.states() == {"main": 'CreateContainerConfigError: configmap "one" not found'}
    assert node.warnings() == ['Failed: Error: configmap "one" not found']
    node.create(api_object("ConfigMap", "one", data={"k": "red"}))
    of_objects = {"C_k": "c", "S_k": "s", "WORD": "s", "COLOUR": "red"}
    assert variables(node.config()) == of_objects | {"POD": "127.10.0.2", "HOST": NODE_IP, "CPUS": "4"}
    assert node.mounted("/etc/hosts").read_text().endswith("127.10.0.2\tweb\n")
    assert node.mounted("/dev/termination-log").stat().st_mode & 0o777 == 0o666
    node.create(pod(container(env=env), name="host", hostNetwork=True))
    assert variables(node.config()).items() >= {"POD": NODE_IP, "DB_SERVICE_HOST": "10.96.0.5"}.items()


def test_variables_come_from_a_file_that_an_init_container_has_written(node):
    init = container("init", volumeMounts=[{"name": "v", "mountPath": "/v"}])
    readers = [
        container(name, env=[variable("A", "fileKeyRef", volumeName="v", path=name, key="A", optional=True)])
        for name in ("good", "absent", "bad", "link")
    ]
    node.create(pod(*readers, initContainers=[init], volumes=[{"name": "v"}]))
    volume = node.mounted("/v", "init")
    (volume / "good").write_text("A='1'\n".ljust(1 << 20, "#"))
    (volume / "absent").write_text("B='1'")
    (volume / "bad").write_text("A")
    (volume / "link").symlink_to(node.directory / "config")
    node.exit(0, "init")
    assert [variables(node.config(name)) for name in ("good", "absent")] == [{"A": "1"}, {}]
    assert node.states()["bad"].endswith("line 1 is not of the form NAME='value'")
    assert node.states()["link"].endswith("it is too large, or outside its volume")


def test_each_container_shows_why_it_cannot_start_and_holds_up_no_other(node):
    recursive = {"name": "v", "mountPath": "/v", "readOnly": True, "recursiveReadOnly": "Enabled"}
    containers = [
        container("name", image="UPPER"),
        container("never", image="other", imagePullPolicy="Never"),
        container("root", securityContext={"runAsNonRoot": True}),
        container("volume", volumeMounts=[{"name": "image", "mountPath": "/i"}]),
        container("mount", volumeMounts=[recursive]),
        container(volumeMounts=[recursive | {"recursiveReadOnly": "IfPossible"}]),
    ]
    node.create(pod(*containers, volumes=[{"name": "v"}, {"name": "image", "image": {"reference": "UPPER"}}]))
    assert {name: state.partition(":")[0] for name, state in node.states().items()} == {
        "name": "InvalidImageName",
        "never": "ErrImageNeverPull",
        "root": "CreateContainerConfigError",
        "mount": "CreateContainerConfigError",
        "volume": "InvalidImageName",
        "main": "running",
    }
    assert {one.partition(":")[0] for one in node.warnings()} == {"InspectFailed", "ErrImageNeverPull", "Failed"}
    assert node.status()["containerStatuses"][0]["volumeMounts"] == [recursive | {"recursiveReadOnly": "Disabled"}]


def test_a_start_is_retried_through_every_failure_of_the_runtime(node):
    steps = ["RunPodSandbox", "ImageStatus", "CreateContainer", "StartContainer"]
    node.runtime.failures = dict.fromkeys(steps, ("INTERNAL", "no"))
    node.create(pod())
    node.advance(15)
    assert node.warnings() == [
        "FailedCreatePodSandBox: Failed to create pod sandbox: rpc error: code = Internal desc = no"
    ]
    counts = node.metrics("kubelet_started_pods", "kubelet_runtime_operations_errors")
    assert {name: count for name, count in counts.items() if count} == {
        "kubelet_started_pods_total": 4,
        "kubelet_started_pods_errors_total": 4,
        'kubelet_runtime_operations_errors_total{operation_type="run_podsandbox"}': 4,
    }
    node.runtime.listeners.clear()
    seen = []
    for step in steps:
        del node.runtime.failures[step]
        node.advance(10)
        seen.append(node.states()["main"].partition(":")[0])
    assert seen == ["ImageInspectError", "CreateContainerError", "RunContainerError", "running"]
    assert list(node.metrics("kubelet_started_containers_errors").values()) == [1, 1, 1]


def test_a_failed_pull_backs_off_until_a_pull_secret_fits(node):
    secrets = [{"name": name} for name in ("wrong", "right")]
    wrong = json.dumps({"private.test": {"auth": encoded("me:wrong")}})
    node.create(api_object("Secret", "wrong", stringData={".dockercfg": wrong}))
    node.create(pod(container(image="private.test/app"), imagePullSecrets=secrets))
    right = json.dumps({"auths": {"private.test": {"auth": encoded("me:open-sesame")}}})
    node.create(api_object("Secret", "right", stringData={".dockerconfigjson": right}))
    node.advance(9)
    error = (
        'rpc error: code = Unknown desc = failed to pull and unpack image "private.test/app:latest": 401 Unauthorized'
    )
    back_off = 'Back-off pulling image "private.test/app"'
    assert node.states() == {"main": f"ImagePullBackOff: {back_off}: ErrImagePull: {error}"}
    assert node.events()[1:] == [
        "FailedToRetrieveImagePullSecret: Unable to retrieve some image pull secrets (right); "
        "attempting to pull the image may not succeed.",
        f'Failed: Failed to pull image "private.test/app": {error}',
        "Failed: Error: ErrImagePull",
        f"BackOff: {back_off}",
        "Failed: Error: ImagePullBackOff",
    ]
    node.advance(1)
    assert node.states() == {"main": "running"}


def test_only_the_policy_always_pulls_a_present_image_and_pulls_are_rationed(bare):
    bare.start(registryPullQPS=1, registryBurst=1)
    bare.create(pod(container(), container("again"), container("always", imagePullPolicy="Always")))
    assert bare.runtime.running() == ["again", "main"]
    assert bare.states()["always"].endswith("pull QPS exceeded")
    assert 'Pulled: Container image "app:1" already present on machine and can be accessed by the pod' in bare.events()
    pulls = "kubelet_image_pull_duration_seconds_count"
    assert bare.metrics(pulls) == {pulls + '{image_size_in_bytes="0-10MB"}': 1}


def test_a_credential_provider_gets_the_pods_token_and_is_asked_again_when_its_response_expires(bare):
    api_version = "credentialprovider.kubelet.k8s.io/v1"
    auth = {"private.test": {"username": "me", "password": "open-sesame"}}
    response = {
        "kind": "CredentialProviderResponse",
        "apiVersion": api_version,
        "cacheKeyType": "Registry",
        "auth": auth,
    }
    plugin = bare.directory / "plugin"
    plugin.write_text(f"#!/bin/sh\ncat >> $REQUESTS\necho '{json.dumps(response)}'\n")
    plugin.chmod(0o755)
    requests = bare.directory / "requests"
    provider = {
        "name": "plugin",
        "apiVersion": api_version,
        "matchImages": ["private.test"],
        "defaultCacheDuration": "5s",
        "env": [{"name": "REQUESTS", "value": str(requests)}],
        "tokenAttributes": {
            "serviceAccountTokenAudience": "registry",
            "requireServiceAccount": True,
            "cacheType": "ServiceAccount",
            "requiredServiceAccountAnnotationKeys": ["role"],
            "optionalServiceAccountAnnotationKeys": ["unset"],
        },
    }
    document = {"apiVersion": "kubelet.config.k8s.io/v1", "kind": "CredentialProviderConfig", "providers": [provider]}
    (bare.directory / "providers.json").write_text(json.dumps(document))
    bare.start(*(f"--image-credential-provider-{flag}={bare.directory}" for flag in ("config", "bin-dir")))
    bare.create(api_object("ServiceAccount", "", metadata={"name": "puller", "annotations": {"role": "r", "x": "y"}}))
    private = [container(name, image=f"private.test/{name}") for name in "ab"]
    bare.create(pod(container(), *private, serviceAccountName="puller"))
    bare.create(pod(private[0], name="anonymous"), pod(private[0], name="no-role", serviceAccountName="default"))
    assert bare.phases() == {"web": "Running", "anonymous": "Pending", "no-role": "Pending"}
    bare.advance(5)
    bare.exit(1, "b")
    assert list(bare.metrics("kubelet_credential_provider_plugin_duration_count").values()) == [2]
    first, second = map(json.loads, requests.read_text().splitlines())
    assert [first["image"], second["image"]] == ["private.test/a", "private.test/b"]
    assert first["serviceAccountAnnotations"] == {"role": "r"}
    assert json.loads(base64.urlsafe_b64decode(first["serviceAccountToken"].split(".")[1] + "=="))["aud"] == [
        "registry"
    ]


def test_a_sandbox_waits_for_its_runtime_class_and_resolver(bare):
    resolver = bare.directory / "resolv.conf"
    resolver.unlink()
    bare.start(clusterDNS=[])
    assert bare.events("n1", reason="CheckLimitsForResolvConf")
    bare.create(pod(runtimeClassName="safe"))
    resolver.write_text("# four\n" + "".join(f"nameserver 192.0.2.{number}\n" for number in range(4)))
    bare.advance(2)
    bare.create(api_object("RuntimeClass", "safe", handler="gvisor"))
    bare.advance(2)
    [sandbox] = bare.runtime.sandboxes.values()
    assert sandbox["status"].runtime_handler == "gvisor"
    assert sandbox["config"].dns_config.servers == ["192.0.2.0", "192.0.2.1", "192.0.2.2"]
    first, *others, last = bare.warnings()
    assert first.endswith(f"open {resolver}: no such file or directory")
    assert [one.partition(":")[0] for one in others] == ["MissingClusterDNS", "DNSConfigForming"]
    assert last.endswith('runtimeclass.node.k8s.io "safe" not found')


def test_a_pod_gets_its_own_users_and_is_told_once_what_the_node_does_not_enforce(bare, monkeypatch):
    monkeypatch.setattr(id_maps, "end_of_range", lambda _: 2 * 65536)
    bare.runtime.settings = {"enforcedLimits": ["cpu"], "seccomp": "unsupported", "idmappedVolumes": "unsupported"}
    bare.start()
    main = container(
        resources={"limits": {"cpu": "1", "memory": "1Gi"}},
        securityContext={"seLinuxOptions": {"level": "s0"}, "seccompProfile": {"type": "RuntimeDefault"}},
        volumeMounts=[{"name": "v", "mountPath": "/v"}],
    )
    bare.create(pod(main, hostUsers=False, volumes=[{"name": "v"}]), pod(name="second", hostUsers=False))
    bare.exit(1)
    reasons = ["LimitNotEnforced", "SELinuxNotEnforced", "SeccompNotEnforced", "VolumesNotIDMapped"]
    assert [one.partition(":")[0] for one in bare.events(type="Warning", count=1)] == reasons
    assert "Limits for memory are" in bare.warnings()[0]
    [ids] = bare.config().linux.security_context.namespace_options.userns_options.uids
    assert (ids.host_id, ids.length) == (65536, 65536)
    assert [*bare.config().mounts[0].uidMappings, *bare.config().mounts[0].gidMappings] == [ids, ids]
    assert "could not find an empty slot" in bare.warnings("second")[0]
    assert bare.metrics("kubelet_started_user") == {
        "kubelet_started_user_namespaced_pods_total": 2,
        "kubelet_started_user_namespaced_pods_errors_total": 1,
    }


def test_a_failed_post_start_hook_kills_its_container(node):
    hooks = {"good": command("true"), "exec": command("false"), "http": {"httpGet": {"port": 1}}}
    containers = [container(name, lifecycle={"postStart": hook}) for name, hook in hooks.items()]
    node.create(pod(*containers, restartPolicy="Never"))
    assert node.runtime.running() == ["good"]
    assert node.warnings() == ["FailedPostStartHook: PostStartHook failed"] * 2


def test_what_the_api_server_does_not_deliver_keeps_a_container_from_starting(bare):
    bare.refused = ["/services", "/secrets"]
    bare.start()
    volume = {"name": "v", "secret": {"secretName": "s", "optional": True}}
    bare.create(pod(), pod(container(volumeMounts=[{"name": "v", "mountPath": "/v"}]), name="secret", volumes=[volume]))
    bare.advance(11)
    assert bare.states()["main"].endswith("services have not yet been read at least once, cannot construct envvars")
    assert bare.warnings("secret")[0].endswith("failed to sync secret cache: timed out waiting for the condition")
