"""What each release of kubeadm checks, reads and writes. The real v1.30 to v1.38 gave these results."""

import re
import socket

import pytest
from cryptography import x509

from harness.clusters.kubeadm_fakes import MAPS, node
from harness.clusters.kubeadm_machine import TOKEN, parsed
from kubette.api import releases
from kubette.kubeadm.configuration import checksums
from kubette.kubeadm.control_plane import cri_annotation
from kubette.kubeadm.upgrade import corefile_migration

pytestmark = pytest.mark.root

JOIN = f"join 192.0.2.10:6443 --token {TOKEN} --discovery-token-unsafe-skip-ca-verification"
NO_CRI = ("UNIMPLEMENTED", "unknown service runtime.v1.RuntimeService")
PREFLIGHT = "init phase preflight --config /config.yaml"
APPS = "/apis/apps/v1/namespaces/kube-system"


def prepare(machine, release, init=None, **cluster):
    """Install a release, and write a configuration in the version that it prefers."""
    machine.install(release)
    machine.install_kubelet(release)
    head = {"apiVersion": "kubeadm.k8s.io/v1beta3"} if release.startswith("v1.30") else {}
    machine.configure(Cluster=head | {"kubernetesVersion": release} | cluster, Init=head | (init or {}))


def without_coredns(cp):
    """An older kubeadm would refuse the cluster's CoreDNS."""
    del cp.api.objects[f"{APPS}/deployments/coredns"]


def findings(text):
    return re.findall(r"\[((?:ERROR|WARNING) .*?)\]", text)


@pytest.mark.parametrize(
    ("release", "errors"), [("v1.30.3", ["ERROR CRI"]), ("v1.35.0", ["ERROR CRI", "ERROR ContainerRuntimeVersion"])]
)
def test_a_runtime_without_cri_stops_a_join_before_anything_is_written(blank, release, errors):
    blank.install(release)
    blank.runtime.failures = {"Version": NO_CRI}
    err = blank.fails(JOIN)
    assert [each for each in findings(err) if each != "ERROR KubeletVersion"] == errors
    assert f"code = Unimplemented desc = {NO_CRI[1]}" in err
    assert not blank.files()


def test_v1_34_only_warns_a_worker_without_cri_and_stops_init_at_its_images(new):
    new.runtime.failures = {"Version": NO_CRI}
    prepare(new, "v1.34.3")
    err = new.fails(f"{PREFLIGHT} --ignore-preflight-errors all")
    assert "Some fatal errors occurred:\nfailed to create new CRI runtime service" in err
    new.warns(JOIN, "Couldn't create the interface used for talking to the container runtime")


def test_the_runtime_must_be_ready_and_should_be_recent(blank):
    prepare(blank, "v1.35.0")
    blank.runtime.info = {"config": '{"sandboxImage": "pause:1"}'}
    blank.warns(PREFLIGHT, 'detected that the sandbox image "pause:1"')
    blank.runtime.failures = {"RuntimeConfig": ("UNIMPLEMENTED", "unknown method")}
    blank.runtime.is_ready = False
    err = blank.fails(PREFLIGHT)
    assert findings(err) == ["WARNING ContainerRuntimeVersion", "ERROR CRI"]
    assert "will be removed in 1.36" in err


def test_kubeadm_does_not_choose_between_two_runtimes(blank):
    with socket.socket(socket.AF_UNIX) as docker:
        blank.inside(docker.bind, "/var/run/cri-dockerd.sock")
        docker.listen()
        assert "found multiple CRI endpoints" in blank.fails(JOIN)


@pytest.mark.parametrize(
    ("release", "missed"),
    [("v1.31.1", ["conntrack", "ip", "socat"]), ("v1.32.3", ["ip"]), ("v1.34.3", ["losetup"])],
)
def test_each_release_looks_for_its_own_programs(blank, release, missed):
    prepare(blank, release)
    for program in ("conntrack", "ip", "losetup", "socat"):
        blank.path(f"/bin/{program}").unlink()
    done = blank.run(PREFLIGHT)
    assert (done.code, findings(done.err)) == (0, [f"WARNING FileExisting-{program}" for program in missed])


def test_cgroup_v1_gets_a_warning_that_says_when_the_real_kubeadm_stops(blank):
    blank.write("/sys/fs/cgroup/memory/tasks")
    prepare(blank, "v1.34.3")
    blank.warns(PREFLIGHT, "cgroups v1 support is in maintenance mode")
    prepare(blank, "v1.35.0")
    assert "the real kubeadm stops unless you ignore the check SystemVerification" in blank.run(PREFLIGHT).err
    blank.warns(f"{PREFLIGHT} --ignore-preflight-errors SystemVerification", "'FailCgroupV1'")


@pytest.mark.parametrize("value", [True, False])
def test_cgroup_v1_fails_init_and_upgrades_once_the_configuration_speaks_of_it(cp, value):
    cp.write("/sys/fs/cgroup/memory/tasks")
    cp.install("v1.35.0")
    cp.install_kubelet("v1.34.0")
    upgrades = ("upgrade apply phase preflight v1.35.0 -y", "upgrade node phase preflight")
    assert [cp.run(each).code for each in upgrades] == [0, 0]
    cp.api.objects[f"{MAPS}/kubelet-config"]["data"]["kubelet"] += f"failCgroupV1: {value}\n"
    for each in upgrades:
        assert "[ERROR SystemVerification]: cgroups v1 support is deprecated" in cp.fails(each)
        assert cp.run(f"{each} --ignore-preflight-errors=SystemVerification").code == 0
    prepare(cp, "v1.35.0", {"patches": {"directory": "/patches"}})
    cp.write("/patches/kubeletconfiguration+merge.json", {"failCgroupV1": value})
    assert "[ERROR SystemVerification]" in cp.fails(PREFLIGHT)


@pytest.mark.parametrize(
    ("words", "last_without", "error"),
    [
        ("upgrade apply v1.31.0 --skip-phases=addon", 31, "unknown flag: --skip-phases"),
        ("upgrade node --skip-phases=addon/coredns", 31, "invalid phase name: addon/coredns"),
        ("upgrade node phase post-upgrade", 31, 'unknown command "post-upgrade"'),
        ("upgrade plan --etcd-upgrade=false", 32, "unknown flag: --etcd-upgrade"),
        ("join phase etcd-join", 33, 'unknown command "etcd-join"'),
        ("upgrade node phase addon kube-proxy --patches=/tmp", 36, "unknown flag: --patches"),
    ],
)
def test_a_release_lacks_the_phases_and_flags_of_later_ones(blank, words, last_without, error):
    blank.install(f"v1.{last_without}.0")
    assert error in blank.fails(words)
    blank.install(f"v1.{last_without + 1}.0")
    assert error not in blank.run(words).err


def test_v1_37_needs_a_port_only_at_its_components_address(blank):
    elsewhere = {"extraArgs": [{"name": "bind-address", "value": "192.0.2.10"}]}
    with blank.inside(socket.create_server, ("127.0.0.1", 0)) as server:
        port = server.getsockname()[1]
        for release, errors in (("v1.36.3", [f"ERROR Port-{port}"]), ("v1.37.0", [])):
            prepare(blank, release, {"localAPIEndpoint": {"bindPort": port}}, apiServer=elsewhere)
            assert findings(blank.run(PREFLIGHT).err) == errors


def test_a_kubelet_that_does_not_run_fails_the_preflight(blank, monkeypatch):
    async def broken(*_):
        return 127, "not found"

    monkeypatch.setattr("kubette.kubeadm.host.helper_programs.run", broken)
    blank.write("/bin/kubelet", "#!/bin/sh\n")
    assert "cannot execute 'kubelet --version': exit status 127" in blank.fails(JOIN)


@pytest.mark.parametrize(
    "command",
    ["config validate --config", "config migrate --old-config", "config images list --config", "init --config"],
)
def test_v1_37_refuses_v1beta3(blank, command):
    blank.install("v1.37.0")
    blank.configure(Cluster={"apiVersion": "kubeadm.k8s.io/v1beta3"})
    words = 'old API spec: "kubeadm.k8s.io/v1beta3" (kind: "ClusterConfiguration"). Please use kubeadm v1.36 instead'
    assert words in blank.fails(f"{command} /config.yaml")


def test_validate_refuses_a_release_that_is_too_old_for_it(blank):
    blank.configure(Cluster={"kubernetesVersion": "v1.32.3"})
    assert "control plane version >= 1.33.0" in blank.fails("config validate --config /config.yaml")


def test_a_reset_skips_the_other_documents_even_if_they_are_too_old(blank):
    blank.install("v1.37.0")
    blank.configure(Cluster={"apiVersion": "kubeadm.k8s.io/v1beta3"}, Reset={"dryRun": True})
    blank.warns("reset --config /config.yaml", "Ignored configuration document")


def test_validate_warns_of_v1beta3_only_in_v1_36(blank):
    blank.configure(Cluster={"apiVersion": "kubeadm.k8s.io/v1beta3"})
    blank.ok("config validate --config /config.yaml")
    blank.install("v1.36.3")
    blank.warns("config validate --config /config.yaml", "deprecated API spec")
    blank.ok("config validate --config /config.yaml --allow-deprecated-api")


def test_an_experimental_version_needs_its_flag_except_for_a_reset_of_v1_30(blank):
    blank.install("v1.37.0")
    blank.configure(Cluster={"apiVersion": "kubeadm.k8s.io/v1"})
    assert "experimental API spec" in blank.fails("config validate --config /config.yaml")
    blank.ok("config validate --config /config.yaml --allow-experimental-api")
    blank.install("v1.30.3")
    blank.configure(Reset={"dryRun": True})
    blank.ok("reset --config /config.yaml")


@pytest.mark.parametrize(
    ("before", "since", "kinds", "words"),
    [
        ("v1.33.4", "v1.34.0", {"Cluster": {"encryptionAlgorithm": "ECDSA-P384"}}, "Invalid encryption algorithm"),
        ("v1.37.4", "v1.38.0", {"Cluster": {"encryptionAlgorithm": "ML-DSA-65"}}, "Invalid encryption algorithm"),
        ("v1.32.3", "v1.33.0", {"Upgrade": {"plan": {"etcdUpgrade": False}}}, 'unknown field "plan.etcdUpgrade"'),
        (
            "v1.34.3",
            "v1.35.0",
            {"Cluster": {"etcd": {"external": {"endpoints": ["http://a"], "httpEndpoints": ["http://b"]}}}},
            'unknown field "etcd.external.httpEndpoints"',
        ),
    ],
)
def test_a_setting_is_refused_before_its_release(blank, before, since, kinds, words):
    blank.configure(**kinds)
    blank.install(before)
    assert words in blank.fails("config validate --config /config.yaml")
    blank.install(since)
    blank.ok("config validate --config /config.yaml")


@pytest.mark.parametrize(
    ("release", "patched"), [("v1.30.3", []), ("v1.36.3", ["coredns"]), ("v1.37.0", ["coredns", "kube-proxy"])]
)
def test_an_add_on_is_patched_once_its_release_has_the_target(cp, release, patched):
    prepare(cp, release, {"patches": {"directory": "/patches"}})
    without_coredns(cp)
    for target in ("corednsdeployment", "kubeproxydaemonset"):
        cp.write(f"/patches/{target}+merge.json", {"metadata": {"labels": {"patched": "yes"}}})
    out = cp.ok("init phase addon all --config /config.yaml")
    found = [cp.api.objects[f"{APPS}/{path}"]["metadata"] for path in ("deployments/coredns", "daemonsets/kube-proxy")]
    assert [each["name"] for each in found if "patched" in each["labels"]] == patched
    assert out.count("unknown target") == 2 - len(patched)


def test_an_upgrade_patches_coredns_and_leaves_a_disabled_add_on_alone(cp):
    cp.write("/patches/corednsdeployment+merge.yaml", {"spec": {"replicas": 5}})
    cp.edit_cluster(proxy={"disabled": True})
    out = cp.ok("upgrade node phase addon all --patches /patches")
    assert cp.api.objects[f"{APPS}/deployments/coredns"]["spec"]["replicas"] == 5
    assert "Skipping the addon/kube-proxy phase. The addon is disabled." in out


@pytest.mark.parametrize(
    ("release", "etcd", "scheduler"),
    [
        ("v1.30.3", ["/health?exclude=NOSPACE&serializable=true"], ["/healthz"]),
        ("v1.31.4", ["/livez", "/readyz"], ["/healthz"]),
        ("v1.32.3", ["/livez", "/readyz"], ["/livez", "/readyz"]),
    ],
)
def test_the_probes_are_those_of_the_release(blank, release, etcd, scheduler):
    prepare(blank, release)
    for phase, component, paths in (("etcd local", "etcd", etcd), ("control-plane all", "kube-scheduler", scheduler)):
        blank.ok(f"init phase {phase} --config /config.yaml")
        container = blank.container(component)
        probes = [container[name] for name in ("livenessProbe", "readinessProbe") if name in container]
        assert [probe["httpGet"]["path"] for probe in probes] == paths


def test_a_probe_follows_its_components_address(blank):
    metrics = {"local": {"extraArgs": [{"name": "listen-metrics-urls", "value": "http://192.0.2.10:9000"}]}}
    prepare(blank, "v1.33.4", etcd=metrics, scheduler={"extraArgs": [{"name": "bind-address", "value": "0.0.0.0"}]})
    blank.ok("init phase etcd local --config /config.yaml")
    blank.ok("init phase control-plane scheduler --config /config.yaml")
    probe = blank.container("etcd")["livenessProbe"]["httpGet"]
    assert (probe["host"], probe["port"]) == ("192.0.2.10", 9000)
    assert "host" not in blank.container("kube-scheduler")["livenessProbe"]["httpGet"]


@pytest.mark.parametrize(
    ("release", "cluster", "tag", "is_experimental"),
    [
        ("v1.34.3", {}, "3.6.5-0", False),
        ("v1.34.3", {"kubernetesVersion": "v1.33.4"}, "3.5.24-0", True),
        ("v1.34.3", {"etcd": {"local": {"imageTag": "3.5.21-0"}}}, "3.5.21-0", True),
        ("v1.36.3", {"kubernetesVersion": "v1.35.0"}, "3.6.8-0", False),
        ("v1.37.4", {"kubernetesVersion": "v1.36.8"}, "3.7.0-0", False),
        ("v1.38.0", {"kubernetesVersion": "v1.37.4"}, "3.7.3-0", False),
    ],
)
def test_etcds_flags_suit_its_image(blank, release, cluster, tag, is_experimental):
    prepare(blank, release, **cluster)
    blank.ok("init phase etcd local --config /config.yaml")
    container = blank.container("etcd")
    assert container["image"] == f"registry.k8s.io/etcd:{tag}"
    assert ("--experimental-initial-corrupt-check=true" in container["command"]) == is_experimental


@pytest.mark.parametrize(("release", "last"), [("v1.34.3", "--leader-elect=true"), ("v1.34.4", "--config=/a")])
def test_extra_arguments_come_last_since_a_patch_release(blank, release, last):
    blank.install(release)
    command = f"init phase control-plane scheduler --kubernetes-version {release} --scheduler-extra-args config=/a"
    blank.warns(command, "has been deprecated")
    assert blank.container("kube-scheduler")["command"][-1] == last


@pytest.mark.parametrize(("release", "has_role"), [("v1.34.7", False), ("v1.34.8", True)])
def test_the_api_server_gets_a_role_for_the_kubelets_in_place_of_the_administrators_group(cp, release, has_role):
    prepare(cp, release, encryptionAlgorithm="ECDSA-P256")
    for extension in ("crt", "key"):
        cp.path(f"pki/apiserver-kubelet-client.{extension}").unlink()
    cp.ok("init phase certs apiserver-kubelet-client --config /config.yaml")
    cp.ok("init phase bootstrap-token --config /config.yaml")
    assert ("kubeadm:apiserver-kubelet-client" in cp.api.names("clusterrolebindings")) == has_role
    assert ("O=" in cp.certificate("pki/apiserver-kubelet-client.crt").subject.rfc4514_string()) != has_role


@pytest.mark.parametrize(("release", "code"), [("v1.36.0", 1), ("v1.36.1", 0)])
def test_init_needs_no_load_balancer_since_a_patch_release(cp, release, code):
    prepare(cp, release, controlPlaneEndpoint="lb.test")
    cp.api.refusals = {"GET https://lb.test:6443/version": 503}
    assert cp.run("init phase upload-config kubeadm --config /config.yaml").code == code


def test_v1_32_annotates_the_node_and_waits_only_for_the_api_server(blank):
    prepare(blank, "v1.32.3", encryptionAlgorithm="ECDSA-P256")
    blank.api.put("/api/v1/nodes/cp", node("v1.32.3"))
    out = blank.ok("init --config /config.yaml --skip-phases preflight")
    assert "[api-check] The API server is healthy" in out
    assert "control-plane-check" not in out
    annotations = blank.api.objects["/api/v1/nodes/cp"]["metadata"]["annotations"]
    assert annotations[cri_annotation.KEY] == "unix:///var/run/containerd/containerd.sock"
    assert "taints" not in blank.text("/var/lib/kubelet/kubeadm-flags.env")


def test_a_join_annotates_its_node_without_the_gate_for_a_local_socket(new):
    new.edit_cluster(featureGates={"NodeLocalCRISocket": False})
    new.ok(JOIN)
    assert cri_annotation.KEY in new.api.objects["/api/v1/nodes/new"]["metadata"]["annotations"]
    assert "--container-runtime-endpoint" in new.text("/var/lib/kubelet/kubeadm-flags.env")


def test_older_releases_of_coredns_cache_the_clusters_names_and_probe_by_number(cp):
    prepare(cp, "v1.31.4")
    without_coredns(cp)
    cp.ok("init phase addon coredns --config /config.yaml")
    assert "cache 30\n" in cp.api.objects[f"{MAPS}/coredns"]["data"]["Corefile"]
    (container,) = cp.api.objects[f"{APPS}/deployments/coredns"]["spec"]["template"]["spec"]["containers"]
    assert (container["image"][-8:], container["livenessProbe"]["httpGet"]["port"]) == (":v1.11.3", 8080)


def test_only_generated_settings_of_a_component_get_a_checksum(cp):
    assert checksums.ANNOTATION in cp.api.objects[f"{MAPS}/kubelet-config"]["metadata"]["annotations"]
    cp.configure(Cluster={}, Kubelet={"apiVersion": "kubelet.config.k8s.io/v1beta1", "maxPods": 7})
    cp.ok("init phase upload-config kubelet --config /config.yaml")
    assert "annotations" not in cp.api.objects[f"{MAPS}/kubelet-config"]["metadata"]


def test_old_spellings_work_until_their_removal(cp):
    images = "config images list --kubernetes-version 1.30.3 --experimental-output yaml"
    rotation = "init phase kubelet-finalize experimental-cert-rotation"
    cp.install("v1.30.3")
    assert parsed(cp.ok(images))["apiVersion"] == "output.kubeadm.k8s.io/v1alpha2"
    assert cp.run(rotation).code == 0
    cp.install("v1.32.3")
    assert "unknown flag: --experimental-output" in cp.fails(images)
    cp.fails(rotation)


def test_v1_37_warns_of_ipvs(blank):
    blank.install("v1.37.0")
    blank.configure(Cluster={}, KubeProxy={"apiVersion": "kubeproxy.config.k8s.io/v1alpha1", "mode": "ipvs"})
    blank.warns("config validate --config /config.yaml", "deprecated since version v1.35")


def move_to(cp, release, **cluster):
    """Make the control plane one of this release, with its add-ons."""
    prepare(cp, release, encryptionAlgorithm="ECDSA-P256", **cluster)
    without_coredns(cp)
    cp.api.release = release
    cp.api.put("/api/v1/nodes/cp", node(release))
    for phase in ("etcd local", "control-plane all", "upload-config all", "addon all"):
        cp.ok(f"init phase {phase} --config /config.yaml")


def coredns(cp):
    return cp.api.objects[f"{APPS}/deployments/coredns"]["spec"]["template"]["spec"]["containers"][0]


def test_each_kubeadm_can_migrate_the_corefile_of_the_release_before():
    for minor in range(releases.OLDEST_MINOR + 1, releases.NEWEST_MINOR + 1):
        old, new = (releases.companions(each, 99).coredns for each in (minor - 1, minor))
        assert corefile_migration.findings(".:53 {\nerrors\n}", [old], new, releases.latest(f"v1.{minor}")) == []


@pytest.mark.parametrize(
    ("release", "end"),
    [("v1.35.8", "1.36"), ("v1.35.9", "1.38"), ("v1.36.8", "1.37"), ("v1.37.0", "1.38"), ("v1.38.0", "a future")],
)
def test_each_release_gives_an_old_runtime_its_own_deadline(blank, release, end):
    prepare(blank, release)
    blank.runtime.failures = {"RuntimeConfig": ("UNIMPLEMENTED", "unknown method")}
    blank.warns(PREFLIGHT, f"will be removed in {end}")


@pytest.mark.parametrize(("release", "missed"), [("v1.37.4", []), ("v1.38.0", ["WARNING FileExisting-getent"])])
def test_v1_38_recommends_getent(blank, release, missed):
    prepare(blank, release)
    blank.path("/bin/getent").unlink()
    done = blank.run(PREFLIGHT)
    assert (done.code, findings(done.err), "libc-bin" in done.err) == (0, missed, bool(missed))


@pytest.mark.parametrize(("release", "enciphers"), [("v1.37.4", True), ("v1.38.0", False)])
def test_an_elliptic_key_is_only_for_signatures_since_v1_38(blank, release, enciphers):
    prepare(blank, release, encryptionAlgorithm="ECDSA-P384")
    blank.ok("init phase certs all --config /config.yaml")
    for name in ("ca", "apiserver"):
        certificate = blank.certificate(f"pki/{name}.crt")
        assert certificate.extensions.get_extension_for_class(x509.KeyUsage).value.key_encipherment == enciphers
        assert certificate.signature_hash_algorithm.name == "sha384"


def test_keys_for_ml_dsa_are_refused_as_a_limit_of_kubette(blank):
    prepare(blank, "v1.38.0", encryptionAlgorithm="ML-DSA-44")
    assert '"ML-DSA-44" is valid upstream, but not supported' in blank.fails("init --config /config.yaml")
    assert not blank.files()


@pytest.mark.parametrize("release", ["v1.37.4", "v1.38.0"])
def test_v1_is_an_experiment_whose_merge_methods_a_migration_drops(blank, release):
    def configure(method):
        arguments = [{"name": "a", "value": "b", "mergeMethod": method}]
        head = {"apiVersion": "kubeadm.k8s.io/v1"}
        blank.configure(Cluster=head | {"scheduler": {"extraArgs": arguments}}, Upgrade=head)

    blank.install(release)
    configure("append")
    assert "experimental API spec" in blank.fails("upgrade plan --config /config.yaml")
    assert "mergeMethod" not in blank.ok("config migrate --old-config /config.yaml --allow-experimental-api")
    configure("other")
    assert "invalid merge method" in blank.fails("config validate --config /config.yaml --allow-experimental-api")


@pytest.mark.parametrize(("release", "mode"), [("v1.36.8", ""), ("v1.37.0", "iptables")])
def test_init_and_upgrades_name_the_mode_of_kube_proxy_since_v1_37(cp, release, mode):
    def stored():
        return parsed(cp.api.objects[f"{MAPS}/kube-proxy"]["data"]["config.conf"])["mode"]

    move_to(cp, release)
    assert stored() == mode
    for old, new in (("", mode), ("nftables", "nftables")):
        data = cp.api.objects[f"{MAPS}/kube-proxy"]["data"]
        data["config.conf"] = re.sub(r"(?m)^mode: .*", f'mode: "{old}"', data["config.conf"])
        cp.ok("upgrade node phase addon kube-proxy")
        assert stored() == new


@pytest.mark.parametrize(("release", "returns"), [("v1.31.4", False), ("v1.32.3", True), ("v1.38.0", True)])
def test_an_upgrade_brings_back_a_deleted_add_on_since_v1_32(cp, release, returns):
    move_to(cp, release)
    for name in ("coredns", "kube-proxy"):
        del cp.api.objects[f"{MAPS}/{name}"]
    cp.write("/var/lib/kubelet/kubeadm-flags.env", 'KUBELET_KUBEADM_ARGS=""')
    assert cp.run("upgrade node --certificate-renewal=false --skip-phases=preflight,control-plane").code == 0
    assert [name in cp.api.names("configmaps") for name in ("coredns", "kube-proxy")] == [returns, returns]


def test_until_v1_33_an_upgrade_needs_the_nodes_annotation_of_the_socket(cp):
    move_to(cp, "v1.33.0")
    assert cp.run("upgrade node phase preflight").code == 0
    cp.api.put("/api/v1/nodes/cp", node("v1.33.0"))
    error = "node cp doesn't have kubeadm.alpha.kubernetes.io/cri-socket annotation"
    assert error in cp.fails("upgrade node phase preflight")


def test_an_add_on_that_init_has_skipped_stays_away_in_an_upgrade(blank):
    prepare(blank, "v1.38.0", encryptionAlgorithm="ECDSA-P256")
    blank.ok("init --config /config.yaml --skip-phases addon/kube-proxy")
    assert "addon/kube-proxy phase. The addon is disabled." in blank.run("upgrade node phase addon all").out
    assert blank.api.names("configmaps") & {"coredns", "kube-proxy"} == {"coredns"}


def test_v1_38_plans_for_the_configured_coredns(cp):
    for release, planned in (("v1.37.4", "v1.14.6"), ("v1.38.0", "v1.14.3")):
        move_to(cp, release, dns={"imageTag": "v1.14.3"})
        assert re.search(rf"CoreDNS +v1.14.3 +{planned}\n", cp.ok(f"upgrade plan {release[:5]}.99"))
    cp.edit_cluster(dns={"imageTag": "v1.14.2"})
    assert "cannot migrate up to '1.14.2' from '1.14.3'" in cp.fails("upgrade plan")


@pytest.mark.parametrize(("release", "code"), [("v1.37.4", 1), ("v1.38.0", 0)])
def test_an_upgrade_never_replaces_a_coredns_that_it_does_not_know(cp, release, code):
    move_to(cp, release)
    coredns(cp)["image"] = "example.test/coredns:v1.14.5"
    done = cp.run("upgrade node phase addon coredns")
    assert "start version '1.14.5' not supported" in done.err
    assert (done.code, coredns(cp)["image"]) == (code, "example.test/coredns:v1.14.5")


@pytest.mark.parametrize(("release", "has_etcd"), [("v1.37.4", False), ("v1.38.0", True)])
def test_the_previews_of_an_upgrade_show_etcd_since_v1_38(cp, release, has_etcd):
    def run_etcd(tag):
        cp.write("manifests/etcd.yaml", re.sub(r"/etcd:\S+", f"/etcd:{tag}", cp.text("manifests/etcd.yaml")))

    def shown():
        return ["etcd.yaml" in cp.run(f"upgrade {command}").out for command in ("diff", "node --dry-run")]

    move_to(cp, release)
    run_etcd("3.6.8-0")
    assert shown() == [has_etcd, has_etcd]
    assert "etcd.yaml" not in cp.ok("upgrade node --dry-run --etcd-upgrade=false")
    run_etcd("3.8.0-0")
    assert shown() == [False, False]
    assert ("Skipping etcd upgrade" in cp.run("upgrade diff").err) == has_etcd


@pytest.mark.parametrize(("release", "migrates"), [("v1.36.8", True), ("v1.37.0", False)])
def test_upgrades_stop_moving_the_runtimes_socket_with_v1_37(cp, release, migrates):
    move_to(cp, release)
    cp.api.objects["/api/v1/nodes/cp"]["metadata"]["annotations"] = {cri_annotation.KEY: "unix:///old"}
    cp.path("/var/lib/kubelet/instance-config.yaml").unlink()
    cp.write("/var/lib/kubelet/kubeadm-flags.env", 'KUBELET_KUBEADM_ARGS="--container-runtime-endpoint=unix:///old"')
    done = cp.run("upgrade node phase kubelet-config")
    assert (done.code, "Please verify its contents!" in done.err) == (0, not migrates)
    assert ("unix:///old" in cp.text("/var/lib/kubelet/instance-config.yaml")) == migrates
    assert ("unix:///old" in str(cp.api.objects["/api/v1/nodes/cp"])) != migrates


def test_an_upgrade_stops_without_the_kubelets_configuration(cp):
    cp.path("/var/lib/kubelet/config.yaml").unlink()
    assert "error backing up the kubelet config file" in cp.fails("upgrade node phase kubelet-config")


def test_a_prerelease_of_the_oldest_line_is_too_old(cp):
    move_to(cp, "v1.38.0")
    assert ">= 1.37.0. Current version: v1.37.0-rc.1" in cp.fails("upgrade apply v1.37.0-rc.1 --force")


@pytest.mark.parametrize(("release", "is_known"), [("v1.35.12", True), ("v1.36.0", False)])
def test_the_old_phase_for_etcd_is_gone_from_the_join_of_v1_36(new, release, is_known):
    new.install(release)
    err = new.run(f"{JOIN} --skip-phases control-plane-join/etcd").err
    assert ("invalid phase name: control-plane-join/etcd" in err) != is_known


def test_the_api_server_follows_the_urls_that_its_etcd_advertises(blank):
    prepare(blank, "v1.38.0", etcd={"local": {"extraArgs": [{"name": "advertise-client-urls", "value": "https://e"}]}})
    blank.ok("init phase control-plane apiserver --config /config.yaml")
    assert "--etcd-servers=https://e" in blank.container("kube-apiserver")["command"]
