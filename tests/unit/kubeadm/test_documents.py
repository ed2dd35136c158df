"""The file of --config: what is refused, what v1beta3 becomes, what the defaults are."""

from pathlib import Path
from typing import Any

import pytest
import yaml

from kubette.api.releases import Release
from kubette.kubeadm.cli import main
from kubette.kubeadm.configuration import config, documents, schemas
from kubette.kubeadm.configuration.config import Cluster, ConfigError, Local
from kubette.kubeadm.control_plane import manifests
from kubette.kubeadm.host import local_address

V1BETA3 = """
apiVersion: kubeadm.k8s.io/v1beta3
kind: ClusterConfiguration
kubernetesVersion: v1.36.0
apiServer:
  certSANs: [api.example]
  extraArgs: {v: "4", audit-log-path: /var/log/audit.log}
  extraVolumes:
  - {name: audit, hostPath: /var/log, mountPath: /logs, pathType: DirectoryOrCreate}
etcd:
  local: {dataDir: /data/etcd}
---
apiVersion: kubeadm.k8s.io/v1beta3
kind: InitConfiguration
nodeRegistration:
  kubeletExtraArgs: {node-labels: zone=a}
"""
HEAD = "apiVersion: kubeadm.k8s.io/v1beta4\nkind: ClusterConfiguration\nkubernetesVersion: v1.37.0\n"
INIT = "apiVersion: kubeadm.k8s.io/v1beta4\nkind: InitConfiguration\n"


@pytest.fixture
def v1_36(monkeypatch: pytest.MonkeyPatch) -> None:
    """Run as the last release that reads v1beta3."""
    monkeypatch.setenv("KUBETTE_KUBERNETES_VERSION", "v1.36.3")


@pytest.mark.parametrize(
    ("text", "words"),
    [
        (
            HEAD + "podSubnet: 10.0.0.0/8\n",
            'Kind:"ClusterConfiguration"}: strict decoding error: unknown field "podSubnet"',
        ),
        (
            HEAD + "networking: {podCidr: x, podSubnets: y}\n",
            'unknown field "networking.podCidr", unknown field "networking.podSubnets"',
        ),
        (
            HEAD + "apiServer: {extraArgs: {v: '4'}}\n",
            ".apiServer.extraArgs of type []v1beta4.Arg",
        ),
        (
            HEAD + "clusterName: 5\n",
            "cannot unmarshal number into Go struct field ClusterConfiguration.clusterName of type string",
        ),
        (
            HEAD + "encryptionAlgorithm: DSA\n",
            (
                'encryptionAlgorithm: Invalid value: "DSA": Invalid encryption algorithm "DSA". Must be one of '
                "[ECDSA-P256 ECDSA-P384 RSA-2048 RSA-3072 RSA-4096]"
            ),
        ),
        (
            HEAD + "featureGates: {Rootless: true}\n",
            'featureGates: Invalid value: {"Rootless":true}: Rootless is not a valid feature name.',
        ),
        (
            HEAD.replace("37", "32") + "featureGates: {EtcdLearnerMode: false}\n",
            'featureGates.EtcdLearnerMode: Unsupported value: "false"',
        ),
        (
            HEAD + "---\napiVersion: kubelet.config.k8s.io/v1alpha1\nkind: KubeletConfiguration\n",
            'unsupported apiVersion "kubelet.config.k8s.io/v1alpha1", you may have to do manual conversion to',
        ),
        (
            HEAD + "---\napiVersion: kubeproxy.config.k8s.io/v1\nkind: KubeProxyConfiguration\n",
            'manual conversion to "kubeproxy.config.k8s.io/v1alpha1" and run kubeadm again',
        ),
        (HEAD + "certificatesDir: pki\n", 'certificatesDir: Invalid value: "pki": path is not absolute'),
        (
            HEAD + "certificatesDir: pki\netcd: {local: {dataDir: db}}\n",  # all at once
            (
                '[certificatesDir: Invalid value: "pki": path is not absolute, etcd.local.dataDir: Invalid value: '
                '"db": path is not absolute]'
            ),
        ),
        (
            HEAD + "controlPlaneEndpoint: a:b\n",
            "hostport a:b: port b must be a valid number between 1 and 65535, inclusive",
        ),
        (
            HEAD + "controlPlaneEndpoint: https://lb:6443\n",
            (
                "hostport https://lb:6443: host 'https://lb:6443' must be a valid IP address or a valid "
                "RFC-1123 DNS subdomain"
            ),
        ),
        (HEAD + "imageRepository: 'a b'\n", 'imageRepository: Invalid value: "a b": invalid image repository format'),
        (
            HEAD + "apiServer: {certSANs: [a_b]}\n",
            'apiServer.certSANs: Invalid value: "a_b": altname is not a valid IP address, DNS label or',
        ),
        (
            HEAD + "networking: {serviceSubnet: 10.0.0.0/8}\n",
            "specified service subnet is too large; for 32-bit addresses, the mask must be >= 12",
        ),
        (
            HEAD + "networking: {serviceSubnet: 10.0.0.0/30}\n",
            "subnet with 4 address(es) is too small, the minimum is 10",
        ),
        (
            HEAD + "networking: {podSubnet: 10.244.0.0}\n",
            'networking.podSubnet: Invalid value: "10.244.0.0": couldn\'t parse subnet',
        ),
        (
            HEAD + "networking: {podSubnet: '10.0.0.0/16,10.1.0.0/16'}\n",
            "expected one (IPv4 or IPv6) CIDR or two CIDRs from each family",
        ),
        (
            HEAD + "networking: {podSubnet: '10.0.0.0/16,2001:db8::/72'}\n",
            "mask 72 is smaller than the size of node subnet with mask 64",
        ),
        (
            HEAD + "networking: {podSubnet: 10.0.0.0/25}\n",
            "the size of pod subnet with mask 25 is smaller than the size of node subnet with mask 24",
        ),
        (
            HEAD + "networking: {dnsDomain: Cluster}\n",
            'networking.dnsDomain: Invalid value: "Cluster": a lowercase RFC 1123 subdomain must consist of',
        ),
        (HEAD + "certificateValidityPeriod: 5 days\n", 'certificateValidityPeriod: Invalid value: "5 days"'),
        (HEAD + "---\n" + HEAD, 'kind "ClusterConfiguration" is specified twice'),
        ("kind: ClusterConfiguration\n", "kind and apiVersion is mandatory information"),
        (
            "apiVersion: kubeadm.k8s.io/v1beta2\nkind: ClusterConfiguration\n",
            (
                'uses an old API spec: "kubeadm.k8s.io/v1beta2" (kind: "ClusterConfiguration"). Please use kubeadm '
                "v1.22 instead and run"
            ),
        ),
        (
            "apiVersion: kubeadm.k8s.io/v2\nkind: ClusterConfiguration\n",
            "unknown configuration APIs",
        ),
        (
            "apiVersion: v1\nkind: Pod\n",
            "no InitConfiguration, ClusterConfiguration or JoinConfiguration kind was found",
        ),
        ("a: [", "error converting YAML to JSON"),
    ],
)
def test_what_is_not_a_configuration_is_refused_by_name(text: str, words: str) -> None:
    with pytest.raises(ConfigError) as caught:
        documents.load(text).cluster()
    assert words in str(caught.value)


def test_v1beta3_reaches_the_manifests_in_v1beta4s_form() -> None:
    loaded = documents.load(V1BETA3)
    assert "uses a deprecated API spec" in loaded.warnings[0]
    cluster = loaded.cluster()
    assert loaded.by_kind["InitConfiguration"]["nodeRegistration"]["kubeletExtraArgs"] == [
        {"name": "node-labels", "value": "zone=a"}
    ]
    pod = manifests.kube_apiserver(cluster, Local("cp", "192.168.56.11"))
    container = pod["spec"]["containers"][0]
    assert "--v=4" in container["command"]
    assert {"mountPath": "/logs", "name": "audit"} in container["volumeMounts"]
    assert {"hostPath": {"path": "/var/log", "type": "DirectoryOrCreate"}, "name": "audit"} in pod["spec"]["volumes"]
    assert (
        "--data-dir=/data/etcd"
        in manifests.etcd(cluster, Local("cp", "192.168.56.11"), {})["spec"]["containers"][0]["command"]
    )


def test_v1beta3s_wait_for_the_control_plane_is_among_the_timeouts() -> None:
    text = "apiVersion: kubeadm.k8s.io/v1beta3\nkind: ClusterConfiguration\napiServer: {timeoutForControlPlane: 6m0s}\n"
    loaded = documents.load(text)
    assert loaded.by_kind["InitConfiguration"]["timeouts"] == {"controlPlaneComponentHealthCheck": "6m0s"}
    assert "apiServer" not in documents.dump([loaded.by_kind["InitConfiguration"]])


def test_extra_environment_reaches_each_component() -> None:
    parts = ("apiServer", "controllerManager", "scheduler")
    cluster = documents.load(
        HEAD + "".join(f"{part}: {{extraEnvs: [{{name: B, value: '2'}}, {{name: A, value: '1'}}]}}\n" for part in parts)
    ).cluster()
    local = Local("cp", "192.168.56.11")
    pods = [
        manifests.kube_apiserver(cluster, local),
        manifests.kube_controller_manager(cluster, local),
        manifests.kube_scheduler(cluster, local),
    ]
    assert [pod["spec"]["containers"][0]["env"] for pod in pods] == [
        [{"name": "A", "value": "1"}, {"name": "B", "value": "2"}]
    ] * 3


@pytest.mark.parametrize(
    ("fields", "words"),
    [
        ("caCertPath: ca.crt", 'caCertPath: Invalid value: "ca.crt": the ca certificate path must be an absolute path'),
        (
            "nodeRegistration: {imagePullPolicy: Once}",
            'nodeRegistration.imagePullPolicy: Invalid value: "Once": invalid pull policy',
        ),
    ],
)
def test_a_joining_machines_mistakes(fields: str, words: str) -> None:
    with pytest.raises(ConfigError) as caught:
        documents.load(f"apiVersion: kubeadm.k8s.io/v1beta4\nkind: JoinConfiguration\n{fields}\n")
    assert words in str(caught.value)


def test_what_is_stored_is_read_back_the_same() -> None:
    cluster = documents.load(V1BETA3).cluster()
    assert Cluster.from_dict(yaml.safe_load(documents.dump([cluster.to_dict()]))) == cluster


@pytest.mark.usefixtures("v1_36")
def test_migrate_writes_what_kubeadm_reads(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    """Its own kinds in the newest version, with every default, also of kinds that are not in the file; read again they
    stay as they are.
    """
    old, new = tmp_path / "old.yaml", tmp_path / "new.yaml"
    old.write_text(V1BETA3 + "---\napiVersion: kubelet.config.k8s.io/v1beta1\nkind: KubeletConfiguration\n")
    assert main(["config", "migrate", f"--old-config={old}", f"--new-config={new}"]) == 0
    init, cluster = yaml.safe_load_all(new.read_text())
    assert {(each["apiVersion"], each["kind"]) for each in (init, cluster)} == {
        ("kubeadm.k8s.io/v1beta4", "InitConfiguration"),
        ("kubeadm.k8s.io/v1beta4", "ClusterConfiguration"),
    }
    assert init["nodeRegistration"]["kubeletExtraArgs"] == [{"name": "node-labels", "value": "zone=a"}]
    assert init["nodeRegistration"]["taints"] == [
        {"effect": "NoSchedule", "key": "node-role.kubernetes.io/control-plane"}
    ]
    assert init["localAPIEndpoint"]["bindPort"] == 6443
    assert init["bootstrapTokens"][0]["ttl"] == "24h0m0s"
    assert cluster["networking"] == {"dnsDomain": "cluster.local", "serviceSubnet": "10.96.0.0/12"}
    assert cluster["apiServer"]["extraArgs"] == [
        {"name": "audit-log-path", "value": "/var/log/audit.log"},
        {"name": "v", "value": "4"},
    ]
    assert main(["config", "migrate", f"--old-config={new}"]) == 0
    assert capsys.readouterr().out == new.read_text()


@pytest.mark.usefixtures("v1_36")
def test_migrate_completes_a_joining_control_plane(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    head = (
        "apiVersion: kubeadm.k8s.io/v1beta3\nkind: JoinConfiguration\n"
        "controlPlane: {localAPIEndpoint: {advertiseAddress: 192.168.56.12}}\n"
    )
    by_token = "{apiServerEndpoint: 'a:6443', token: abcdef.0123456789abcdef, unsafeSkipCAVerification: true}"
    (tmp_path / "join").write_text(f"{head}discovery: {{timeout: 1m0s, bootstrapToken: {by_token}}}\n")
    assert main(["config", "migrate", f"--old-config={tmp_path / 'join'}"]) == 0
    found = yaml.safe_load(capsys.readouterr().out)
    assert found["controlPlane"] == {"localAPIEndpoint": {"advertiseAddress": "192.168.56.12", "bindPort": 6443}}
    assert found["discovery"]["tlsBootstrapToken"] == "abcdef.0123456789abcdef"
    assert (found["caCertPath"], found["timeouts"]["discovery"]) == ("/etc/kubernetes/pki/ca.crt", "1m0s")


@pytest.mark.parametrize(
    ("text", "words"),
    [
        ("", "error: the --config flag is mandatory\n"),
        (
            HEAD + "---\napiVersion: v1\nkind: Pod\n",
            'unknown configuration APIs: []schema.GroupVersionKind{schema.GroupVersionKind{Group:"", Version:"v1"',
        ),
        (
            INIT + "nodeRegistration: {name: a_b}\n",
            'nodeRegistration.name: Invalid value: "a_b": a lowercase RFC 1123 subdomain must consist of',
        ),
        (
            INIT + "localAPIEndpoint: {advertiseAddress: here}\n",
            'couldn\'t use "here" as "apiserver-advertise-address", must be ipv4 or ipv6 address',
        ),
        (
            INIT + "localAPIEndpoint: {advertiseAddress: 127.0.0.1}\n",
            "unable to select an IP from lo network interface",
        ),
        (INIT + "bootstrapTokens: [{token: short}]\n", 'the bootstrap token "short" was not of the form'),
        (INIT + "timeouts: {discovery: soon}\n", 'timeouts.discovery: Invalid value: "soon"'),
    ],
)
def test_validate_says_what_init_would(
    text: str, words: str, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    (tmp_path / "file").write_text(text)
    assert main(["config", "validate", *([f"--config={tmp_path / 'file'}"] if text else [])]) == 1
    assert words in capsys.readouterr().err


@pytest.mark.parametrize("version", ["v1beta3", "v1beta4"])
@pytest.mark.usefixtures("v1_36")
def test_images_are_those_of_the_configuration(
    version: str, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    parts = (
        "imageRepository: example.com/k8s\netcd: {local: {imageTag: 3.5.99-0}}\n"
        "dns: {imageRepository: example.com/dns, imageTag: v9}\n"
    )
    (tmp_path / "file").write_text(HEAD.replace("v1beta4", version) + parts)
    assert main(["config", "images", "list", f"--config={tmp_path / 'file'}"]) == 0
    said = capsys.readouterr()
    assert said.out.splitlines() == [
        *(
            f"example.com/k8s/{name}:v1.37.0"
            for name in ("kube-apiserver", "kube-controller-manager", "kube-scheduler", "kube-proxy")
        ),
        "example.com/dns/coredns:v9",
        "example.com/k8s/pause:3.10.2",
        "example.com/k8s/etcd:3.5.99-0",
    ]
    assert ("uses a deprecated API spec" in said.err) == (version == "v1beta3")


def test_probes_have_a_port_with_a_name_since_1_34() -> None:
    def container(release: str) -> dict[str, Any]:
        found: dict[str, Any] = manifests.kube_scheduler(Cluster(release), Local("cp", "192.168.56.11"))["spec"][
            "containers"
        ][0]
        return found

    assert "ports" not in container("v1.33.0")
    assert container("v1.33.0")["livenessProbe"]["httpGet"]["port"] == 10259
    assert container("v1.34.0")["ports"] == [{"containerPort": 10259, "name": "probe-port", "protocol": "TCP"}]
    assert container("v1.34.0")["livenessProbe"]["httpGet"]["port"] == "probe-port"


def test_what_follows_from_a_configuration_is_filled_in() -> None:
    wanted = HEAD + (
        "controlPlaneEndpoint: lb\napiServer: {certSANs: [LB-1.Example.com]}\n"
        "networking: {serviceSubnet: 10.96.0.1/12}\n"
    )
    cluster = documents.load(f"{wanted}---\n{INIT}localAPIEndpoint: {{bindPort: 7443}}\n").cluster()
    assert (cluster.control_plane_endpoint, cluster.api_server_cert_sans) == ("lb:7443", ("lb-1.example.com",))
    assert (cluster.service_subnet, cluster.service_ip, cluster.dns_ip) == ("10.96.0.1/12", "10.96.0.1", "10.96.0.10")


@pytest.mark.parametrize("address", ["0.0.0.0", "169.254.1.1", "224.0.0.1", "255.255.255.255"])
def test_no_api_server_is_advertised_where_nobody_reaches_it(address: str) -> None:
    with pytest.raises(ConfigError, match=f'cannot use "{address}" as the bind address for the API Server'):
        local_address.check(address)
    local_address.check("192.168.56.11")


def test_addons_that_are_left_out_need_no_images() -> None:
    cluster = documents.load(HEAD + "dns: {disabled: true}\nproxy: {disabled: true}\n").cluster()
    assert [image.rpartition("/")[2].partition(":")[0] for image in cluster.required_images()] == [
        "kube-apiserver",
        "kube-controller-manager",
        "kube-scheduler",
        "pause",
        "etcd",
    ]


@pytest.mark.parametrize(
    ("label", "release"),
    [("1.36.0", "v1.36.0"), ("stable-1.31", "v1.31.14"), ("stable", "v1.38.0"), ("latest-1.32", "v1.32.13")],
)
def test_labels_of_releases_are_resolved(label: str, release: str) -> None:
    assert documents.resolve_version(label) == release


def test_a_kubeadm_installs_the_newest_release_of_its_own_minor() -> None:
    assert documents.resolve_version(documents.DEFAULT_VERSION, Release(1, 35, 0)) == "v1.35.12"
    assert documents.resolve_version("stable-1.34", Release(1, 35, 0)) == "v1.34.13"


def test_an_argument_given_several_times_reaches_the_command_line_as_often() -> None:
    issuers = "".join(f"  - {{name: service-account-issuer, value: https://{name}}}\n" for name in "ba")
    cluster = documents.load(
        f"{HEAD}apiServer:\n  extraArgs:\n{issuers}  - {{name: secure-port, value: '7443'}}\n"
    ).cluster()
    pod = manifests.kube_apiserver(cluster, Local("n", "192.168.56.11"))
    flags = [each for each in pod["spec"]["containers"][0]["command"] if "issuer" in each or "secure-port" in each]
    assert flags == ["--service-account-issuer=https://b", "--service-account-issuer=https://a", "--secure-port=7443"]


@pytest.mark.parametrize("argument", ["{name: a}", "{name: a, value: null}"])
def test_an_extra_argument_without_a_value_has_an_empty_one(argument):
    document = yaml.safe_load(f"{HEAD}apiServer: {{extraArgs: [{argument}]}}")
    decoded = schemas.unmarshal(document, "v1beta4", "ClusterConfiguration")[0]
    assert config.arguments(decoded["apiServer"]["extraArgs"]) == (("a", ""),)
