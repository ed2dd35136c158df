"""Configuration files, kubette's and kind's, as `kubette config` and `kubette up --config` read them."""

import json
from pathlib import Path

import jsonschema
import pytest
import yaml

from kubette import Cluster, ClusterConfig, ConfigError, MachineConfig
from kubette.cli import up
from kubette.cli.__main__ import main
from kubette.cluster import config, config_file, lifecycle, membership
from kubette.cluster.provision import hard_way, hard_way_files, kubeadm_config, node_labels
from kubette.machines import attachments, spec

ROOT = Path(__file__).parents[3]
KIND = "kind: Cluster\napiVersion: kind.x-k8s.io/v1alpha4\n"
EVERYTHING_OF_KIND = f"""{KIND}name: dev
featureGates: {{WatchList: false}}
runtimeConfig: {{api/alpha: false}}
networking: {{apiServerPort: 7443, podSubnet: 10.50.0.0/16, kubeProxyMode: nftables, disableDefaultCNI: false}}
containerdConfigPatches:
- |
  [plugins."io.containerd.grpc.v1.cri".registry]
    config_path = "/etc/containerd/certs.d"
kubeadmConfigPatches:
- |
  kind: ClusterConfiguration
  metadata: {{name: config}}
  networking: {{dnsDomain: dev.test}}
  apiServer:
    certSANs: [one.test]
    extraArgs: {{event-ttl: 2h}}
    extraVolumes: [{{name: own, hostPath: /own, mountPath: /own}}]
- "{{apiVersion: kubeadm.k8s.io/v1beta2, kind: ClusterConfiguration, gone: true}}"
kubeadmConfigPatchesJSON6902:
- group: kubeadm.k8s.io
  version: v1beta3
  kind: ClusterConfiguration
  patch: "[{{op: add, path: /apiServer/certSANs/-, value: two.test}}]"
nodes:
- role: worker
  labels: {{tier: 1}}
  extraMounts: [{{hostPath: ./data, containerPath: /data, readOnly: true}}]
  kubeadmConfigPatches:
  - "{{kind: InitConfiguration, nodeRegistration: {{name: unread}}}}"
  - "{{kind: JoinConfiguration, nodeRegistration: {{kubeletExtraArgs: [{{name: max-pods, value: '9'}}]}}}}"
- image: kindest/node:v1.33.1@sha256:0123
  extraPortMappings:
  - {{containerPort: 80, hostPort: 8080}}
  - {{containerPort: 53, hostPort: 5353, protocol: udp, listenAddress: 0.0.0.0}}
- role: worker
  extraMounts:
"""


def from_file(path):
    return ClusterConfig.from_dict(config_file.read(path))


@pytest.fixture
def saved(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)

    def save(content):
        path = tmp_path / "project/cluster.yaml"
        path.parent.mkdir(exist_ok=True)
        path.write_bytes(content.encode() if isinstance(content, str) else content)
        return str(path)

    return save


def test_a_kind_configuration_reaches_the_machines_and_kubeadm(saved, tmp_path):
    cluster = config.plan(from_file(saved(EVERYTHING_OF_KIND)))
    first, worker, _ = cluster.machines
    assert [m.name for m in cluster.machines] == ["dev-control-plane", "dev-worker", "dev-worker2"]
    assert (cluster.kubernetes_version, cluster.api_port, cluster.dns_domain) == ("v1.33.1", 7443, "dev.test")
    assert first.ports == (
        attachments.PortMapping(8080, 80, "127.0.0.1"),
        attachments.PortMapping(5353, 53, "0.0.0.0", "UDP"),
    )
    assert worker.mounts == (attachments.Mount(str(tmp_path / "data"), "/data", read_only=True, create=True),)
    assert worker.labels == {"tier": "1"}
    _, document, kubelet, proxy = kubeadm_config.configuration(cluster, "token", "key")
    server = document["apiServer"]
    flags = {flag["name"]: flag["value"] for flag in server["extraArgs"]}
    wanted = {"event-ttl": "2h", "feature-gates": "WatchList=false", "runtime-config": "api/alpha=false"}
    assert flags == wanted | kubeadm_config.AUDIT_FLAGS
    assert {"one.test", "two.test", "127.0.0.1", spec.HOST_NAME} <= set(server["certSANs"])
    assert [volume["name"] for volume in server["extraVolumes"]] == ["own", "audit-policy", "audit-logs"]
    assert (kubelet["featureGates"], proxy["mode"]) == ({"WatchList": False}, "nftables")
    join = kubeadm_config.join_configuration(cluster, worker, "token", "pin", "key")
    assert join["nodeRegistration"] == {"name": "dev-worker", "kubeletExtraArgs": [{"name": "max-pods", "value": "9"}]}


@pytest.mark.parametrize(("family", "address"), [("ipv4", "127.0.0.1"), ("dual", "127.0.0.1"), ("ipv6", "::1")])
def test_a_port_of_kind_listens_on_the_loopback_of_the_clusters_family(saved, family, address):
    text = (
        f"{{kind: Cluster, apiVersion: kind.x-k8s.io/v1alpha4, networking: {{ipFamily: {family}}}, "
        "nodes: [{extraPortMappings: [{containerPort: 80, hostPort: 8080}]}]}"
    )
    assert config.plan(from_file(saved(text))).machines[0].ports == (attachments.PortMapping(8080, 80, address),)


def test_what_check_prints_is_a_file_of_the_schema_for_the_same_cluster(saved, capsys):
    original = from_file(saved(EVERYTHING_OF_KIND))
    assert main(["config", "check", saved(EVERYTHING_OF_KIND)]) == 0
    printed = capsys.readouterr().out
    jsonschema.validate(yaml.safe_load(printed), config_file.json_schema())
    assert from_file(saved(printed)) == original
    with pytest.raises(jsonschema.ValidationError):
        jsonschema.validate({"machines": [{"cpu": 1}]}, config_file.json_schema())


def test_stored_settings_give_the_same_cluster(saved):
    cluster = config.plan(from_file(saved(EVERYTHING_OF_KIND)))
    stored = spec.from_json(json.loads(json.dumps(cluster.to_json())))
    assert stored == cluster
    assert config.changed(stored, config_file.read(saved(EVERYTHING_OF_KIND))) == cluster
    assert config.plan(ClusterConfig.from_dict(config.stored_settings(stored))) == cluster


def test_the_published_schema_is_current(request, capsys):
    assert main(["config", "schema"]) == 0
    text = capsys.readouterr().out
    published = ROOT / "docs/cluster-config.schema.json"
    if request.config.getoption("--rewrite"):
        published.write_text(text)
    assert published.read_text() == text, "scripts/test tests/unit/library/test_config_file.py --rewrite"


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
def test_flags_win_and_paths_start_at_the_file_however_it_was_saved(saved, tmp_path, encoding):
    text = "---\r\nname: mine\r\nworkers: 5\r\nports:\r\nmounts: ['süß, a:b:/src']\r\n"
    settings = up.flags().parse([f"--config={saved(text.encode(encoding))}", "--workers=1", "--port=22:22"]).settings()
    wanted = ClusterConfig(name="mine", workers=1, ports=["22:22"], mounts=[f"{tmp_path}/project/süß, a:b:/src"])
    assert ClusterConfig.from_dict(settings) == wanted


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("", "the file is empty"),
        ("workers: [", "yaml: line 1"),
        ("workers: 1\nworkers: 2", "already"),
        ("control_planes: 3", 'did you mean "controlPlanes"?'),
        ("apiVersion: k3d.io/v1alpha5", 'unknown apiVersion "k3d.io/v1alpha5"'),
        ("machines: [{cpus: many}]", "for machines[0].cpus: must be an integer"),
        ("machines: [{name: a}, {name: a}]", 'already a machine "a"'),
        ("machines: [{name: ../a}]", "for a machine's name"),
        ("machines: [{memory: 4}]", "machines[0].memory: must be a string"),
        ("machines: [{memory: 4Gigs}]", '"4Gigs" for memory'),
        ("machines: [{taints: [gpu]}]", "KEY[=VALUE]:EFFECT"),
        ("machines: [{labels: {a b: c}}]", "for labels"),
        ("workers: 0\nmachines: [{}]", "--workers is 0, but the list of machines has 1"),
        ("mounts: [src]", "HOST_PATH:MACHINE_PATH"),
        ("ports: ['80:80']\nmachines: [{ports: ['0.0.0.0:80:81']}]", "host port 80/TCP is mapped twice"),
        ("podNetwork: 10.96.0.0/16", "overlaps the service network"),
        ("machineNetwork: 10.244.0.0/24", "overlaps the machines' network"),
        ("podNetwork: 10.1.0.0/23", "is too small"),
        ("featureGates: {CBORServingAndStorage: true}", "CBORServingAndStorage=true is valid upstream, but not"),
        ("runtimeConfig: {api/all: false}", "invalid runtime-config with only api/all=false"),
        ("featureGates: {Magic: true}", "unrecognized feature gate: Magic"),
        ("extraArgs: {apiserver: {v: 2}}", "must be one of etcd, kube-apiserver"),
        ("extraArgs: {kubelet: {max-pod: 2}}", "unknown flag: --max-pod"),
        ("extraArgs: {kube-scheduler: {v: loud}}", 'invalid argument "loud"'),
        ("kubeadmPatches: [{kind: Pod}]", 'has the kind "Pod"'),
        ("kubeadmPatches: [{target: proxy, patch: {}}]", 'unknown patch target "proxy"'),
        ("kubeadmPatches: [{kind: ClusterConfiguration, apiServr: {}}]", 'unknown field "apiServr"'),
        ("kubeadmPatches: [{kind: ClusterConfiguration, apiServer: 1}]", "apiServer"),
        ("kubeadmPatches: [{kind: ClusterConfiguration, apiServer: {extraArgs: [a]}}]", "cannot apply a kubeadm patch"),
        ("kubeadmPatches: [{kind: ClusterConfiguration, controlPlaneEndpoint: a}]", "cannot change"),
        ("machines: [{kubeadmPatches: [{kind: InitConfiguration}]}]", "must be one of JoinConfiguration"),
        ("style: systemd\nkubeadmPatches: [{kind: InitConfiguration}]", "are for --style kubeadm"),
        ("machinesOnly: true\nproxyMode: nftables", "leaves kubeadm to you"),
        (KIND + "nodes: [{role: worker}]", "at least one control-plane"),
        (KIND + "nodes: [{extraMount: []}]", 'unknown setting "nodes[0].extraMount"'),
        (KIND + "nodes: [{image: 'kindest/node:v1.27.3'}]", "nodes[0].image"),
        (KIND + "nodes: [{image: 'mine:v1.33.0'}]", "nodes[0].image"),
        (KIND + "nodes: [{extraPortMappings: [{containerPort: 1, protocol: SCTP}]}]", "[0].protocol: SCTP"),
        (KIND + "networking: {apiServerAddress: here}", "networking.apiServerAddress"),
        (KIND + "featureGates: {SidecarContainers: false}", "unrecognized feature gate"),
        ("kubernetesVersion: v1.33.1\nruntimeConfig: {resource.k8s.io/v1beta1: true}", "only the stable APIs"),
        (KIND + "networking: {ipFamily: ipv5}", "networking.ipFamily"),
        (KIND + "containerdConfigPatches: ['debug.level = 1']", "debug.level must be a string"),
        (KIND + "kubeadmConfigPatches: ['a: [']", "kubeadmConfigPatches[0]"),
    ],
)
def test_a_mistake_is_named(saved, capsys, text, message):
    assert main(["config", "check", saved(text)]) == 1
    assert message in capsys.readouterr().err


def test_settings_add_machines_and_never_remove_or_relabel_one():
    cluster = config.plan(ClusterConfig(workers=1, machines=[MachineConfig(labels={"a": "b"})]))
    assert config.missing_machines(cluster, {"workers": 3}) == [MachineConfig()] * 2
    listed = {"machines": [{"labels": {"a": "b"}, "cpus": 3}, {"name": "big"}]}
    assert config.missing_machines(cluster, listed) == [MachineConfig(name="big")]
    assert lifecycle.resolve(cluster, listed).machine("node01").cpus == 3
    with pytest.raises(ConfigError, match="kubette machine remove node01"):
        lifecycle.resolve(cluster, {"machines": [{"name": "big"}]})
    with pytest.raises(ConfigError, match="labels cannot change"):
        lifecycle.resolve(cluster, {"machines": [{}]})


def test_a_full_pod_network_takes_no_further_machine():
    cluster = config.plan(ClusterConfig(workers=1, pod_network="10.1.0.0/23"))
    with pytest.raises(ConfigError, match="has no free /24"):
        membership.planned(cluster, [MachineConfig()])


def test_extra_arguments_replace_those_of_a_unit():
    flags = {"kube-apiserver": {"v": 4, "event-ttl": "2h", "service-account-issuer": "a b%"}}
    cluster = config.plan(ClusterConfig(style="systemd", extra_args=flags, service_network="10.7.0.0/16"))
    unit = hard_way_files.unit_text(
        cluster, cluster.machines[0], "kube-apiserver.service", hard_way.unit_texts()["kube-apiserver.service"]
    )
    assert '  --v=4 \\\n  --event-ttl=2h \\\n  "--service-account-issuer=a b%%"\nRestart=' in unit
    assert (unit.count("--v="), unit.count("--event-ttl"), unit.count("=10.7.0.0/16")) == (1, 1, 1)


def test_the_library_reads_a_file_and_its_keywords_win(saved, tmp_path):
    with pytest.raises(ConfigError, match="--workers is 1, but the list of machines has 2"):
        Cluster.create(config_file=saved(EVERYTHING_OF_KIND), workers=1, home=tmp_path)


@pytest.mark.parametrize(
    ("text", "warning"),
    [
        ("networking: {kubeProxyMode: ipvs}", "no ipvs mode"),
        ("kubeadmConfigPatches: ['{kind: KubeProxyConfiguration, mode: ipvs}']", "no ipvs mode"),
        ("networking: {apiServerAddress: '::1'}", "https://[::1]:6443"),
        ("nodes: [{extraMounts: [{hostPath: a, containerPath: /a, propagation: Bidirectional}]}]", "below /a"),
        ("runtimeConfig: {resource.k8s.io/v1beta1: true}", "must use resource.k8s.io/v1"),
        ("containerdConfigPatches: ['plugins.cri.registry.configs.near.tls.ca_file = \"/a\"']", "tls.ca_file"),
        (
            "networking: {ipFamily: ipv6, podSubnet: 'fd01::/64', disableDefaultCNI: true}\nnodes: [{}, {}]",
            "widened to a /56",
        ),
    ],
)
def test_a_field_that_works_differently_gives_one_warning(saved, capsys, text, warning):
    assert main(["config", "check", saved(KIND + text)]) == 0
    (line,) = capsys.readouterr().err.splitlines()
    assert warning in line


SEVERAL_DOCUMENTS = f"""{KIND}networking: {{apiServerAddress: '::1'}}
kubeadmConfigPatches:
- |
  kind: ClusterConfiguration
  kubernetesVersion: v1.36.1
  apiServer:
    certSANs: [one.test]
    extraArgs: [{{name: runtime-config, value: 'resource.k8s.io/v1beta1,batch/v1=false'}}]
  ---
  kind: InitConfiguration
  nodeRegistration: {{kubeletExtraArgs: {{cloud-provider: external, v: '5'}}}}
  ---
"""


def test_every_document_of_a_patch_reaches_kubeadm_without_what_is_left_out(saved):
    warnings = []
    cluster = config.plan(ClusterConfig.from_dict(config_file.read(saved(SEVERAL_DOCUMENTS), warn=warnings.append)))
    init, document, _ = kubeadm_config.configuration(cluster, "token", "key")
    assert init["nodeRegistration"]["kubeletExtraArgs"] == [{"name": "v", "value": "5"}]
    assert "cloud-provider=external is left out" in warnings[0]
    assert cluster.kubernetes_version == "v1.36.1"
    assert {"name": "runtime-config", "value": "batch/v1=false"} in document["apiServer"]["extraArgs"]
    assert {"one.test", "::1"} <= set(document["apiServer"]["certSANs"])
    assert cluster.machines[0].ports == (attachments.PortMapping(6443, 6443, "::1"),)


def test_only_a_node_that_is_alone_loses_its_exclusion_from_load_balancers():
    alone = config.plan(ClusterConfig(workers=0))
    assert node_labels.of_first(alone) == {"node.kubernetes.io/exclude-from-external-load-balancers": None}
    assert node_labels.of_first(config.plan(ClusterConfig())) == {}
