"""Pure: the files on the machines of a cluster set up "the hard way": units, certificates, kubeconfigs and
configurations, by path.

The unit files (`systemd/hard-way/`) are the same on every machine. Each machine's own settings are in a drop-in
`10-machine.conf`, so that `systemctl cat` shows both.
"""

import base64
import json
import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field

import yaml

from kubette.cluster import label_syntax
from kubette.cluster.provision import component_flags
from kubette.kubeadm.certificates import kubeconfigs
from kubette.machines import spec
from kubette.stdx import ip_family

CONTROL_PLANE_UNITS = (
    "etcd.service",
    "kube-apiserver.service",
    "kube-controller-manager.service",
    "kube-scheduler.service",
)
NODE_UNITS = ("kubelet.service", "kube-proxy.service")
UNITS_DIRECTORY = "etc/systemd/system"
KUBERNETES = "var/lib/kubernetes"
ENCRYPTION = f"{KUBERNETES}/encryption-config.yaml"
SCHEDULER_CONFIG = "etc/kubernetes/config/kube-scheduler.yaml"
TAINT = {"effect": "NoSchedule", "key": "node-role.kubernetes.io/control-plane"}
LOCAL_API = f"127.0.0.1:{spec.API_PORT}"

Pairs = dict[str, tuple[bytes, bytes]]


@dataclass(slots=True)
class Tree:
    """Files (path → content and mode) and links (path → target), relative to a machine's root."""

    files: dict[str, tuple[bytes, int]] = field(default_factory=dict)
    links: dict[str, str] = field(default_factory=dict)

    def add(self, path: str, content: str | bytes, mode: int = 0o644) -> None:
        self.files[path] = (content.encode() if isinstance(content, str) else content, mode)

    def add_yaml(self, path: str, document: object, mode: int = 0o644) -> None:
        self.add(path, yaml.safe_dump(document, sort_keys=False), mode)

    def add_enabled_unit(self, unit: str, text: str) -> None:
        self.add(f"{UNITS_DIRECTORY}/{unit}", text, 0o600)
        self.links[f"{UNITS_DIRECTORY}/multi-user.target.wants/{unit}"] = f"/{UNITS_DIRECTORY}/{unit}"

    def add_environment(self, unit: str, values: dict[str, str]) -> None:
        lines = "".join(f"Environment={name}={value}\n" for name, value in values.items())
        text = f"# What differs from machine to machine.\n[Service]\n{lines}"
        self.add(f"{UNITS_DIRECTORY}/{unit}.d/10-machine.conf", text, 0o600)

    def add_pair(self, stem: str, pair: tuple[bytes, bytes]) -> None:
        self.add(f"{stem}.crt", pair[0])
        self.add(f"{stem}.key", pair[1], 0o600)


def units_of(machine: spec.Machine) -> tuple[str, ...]:
    """Return a machine's units, each after those that it needs."""
    return (*CONTROL_PLANE_UNITS, *NODE_UNITS) if machine.role == "control-plane" else NODE_UNITS


def programs_of(machine: spec.Machine) -> list[str]:
    return [unit.removesuffix(".service") for unit in units_of(machine)]


def tree(
    cluster: spec.Cluster,
    machine: spec.Machine,
    pairs: Pairs,
    units: dict[str, str],
    audit_policy: str,
    encryption_key: bytes,
) -> Tree:
    """Return all files of a machine. `units` has the units' texts by name, and `pairs` the issued certificates."""
    is_control_plane = machine.role == "control-plane"
    made = control_plane_tree(cluster, machine, pairs, units, audit_policy) if is_control_plane else Tree()
    for unit in NODE_UNITS:
        made.add_enabled_unit(unit, unit_text(cluster, machine, unit, units[unit]))
    # The kubeadm packages' drop-in would give this kubelet the flags of a kubeadm machine.
    made.links[f"{UNITS_DIRECTORY}/kubelet.service.d/10-kubeadm.conf"] = "/dev/null"
    if is_control_plane:
        made.add_yaml(ENCRYPTION, encryption_configuration(encryption_key), 0o600)
    _node(made, cluster, machine, pairs)
    return made


def control_plane_tree(
    cluster: spec.Cluster, machine: spec.Machine, pairs: Pairs, units: Mapping[str, str], audit_policy: str
) -> Tree:
    """Return the files of a control plane's own components, without the key for its Secrets."""
    made = Tree()
    for unit in CONTROL_PLANE_UNITS:
        made.add_enabled_unit(unit, unit_text(cluster, machine, unit, units[unit]))
    _control_plane(made, cluster, machine, pairs)
    made.add("etc/kubernetes/audit-policy.yaml", audit_policy)
    return made


def unit_text(cluster: spec.Cluster, machine: spec.Machine, unit: str, text: str) -> str:
    """Return a shipped unit with the cluster's networks and flags."""
    networks = {
        f"--cluster-cidr={spec.POD_NETWORK}": f"--cluster-cidr={cluster.pod_network}",
        f"-ip-range={spec.SERVICE_NETWORK}": f"-ip-range={cluster.service_network}",
    }
    for default, wanted in networks.items():
        text = text.replace(default, wanted)
    if unit == "etcd.service" and cluster.initialized:
        text = text.replace("--initial-cluster-state new", "--initial-cluster-state existing")
    before, restart, after = text.partition("\nRestart=")
    for name, value in component_flags.of(cluster, unit.removesuffix(".service"), machine).items():
        # Some flags add up when they are repeated, so the unit's own line goes. The last line has no backslash.
        before = re.sub(rf" \\\n  --{re.escape(name)}(?:[= ]\S+)?(?= \\|$)", "", before)
        before += f" \\\n  {_quoted(f'--{name}={value}')}"
    return before + restart + after


def _quoted(word: str) -> str:
    """Return a word as ExecStart must have it."""
    word = word.replace("%", "%%").replace("$", "$$")
    return json.dumps(word, ensure_ascii=False) if re.search(r"[\s\"'\\]", word) else word


def add_etcd_environment(made: Tree, machine: spec.Machine, members: Sequence[spec.Machine]) -> None:
    """Tell a machine's etcd who it is, and which members there are when it first starts."""
    initial = ",".join(f"{m.name}=https://{ip_family.host_port(m.address, 2380)}" for m in members)
    # Not ETCD_…: those names are etcd's own flags.
    host = ip_family.bracketed(machine.address)  # The unit puts it into URLs.
    values = {"NODE_NAME": machine.name, "INTERNAL_IP": host, "INITIAL_CLUSTER": initial}
    made.add_environment("etcd.service", values)


def add_api_server_environment(made: Tree, machine: spec.Machine, control_planes: Sequence[spec.Machine]) -> None:
    """Tell a machine's API server where etcd is. Its own member comes first; the others are for when that is down."""
    others = [m.address for m in control_planes if m != machine]
    etcd_servers = ",".join(f"https://{ip_family.host_port(address, 2379)}" for address in ("127.0.0.1", *others))
    values = {"INTERNAL_IP": machine.address, "ETCD_SERVERS": etcd_servers, "API_SERVERS": str(len(others) + 1)}
    made.add_environment("kube-apiserver.service", values)


def _kubeconfig(server: str, user: str, pairs: Pairs, stem: str) -> kubeconfigs.Kubeconfig:
    return kubeconfigs.with_certificate(f"https://{server}", "kubernetes", user, pairs["ca"][0], *pairs[stem])


def _control_plane(made: Tree, cluster: spec.Cluster, machine: spec.Machine, pairs: Pairs) -> None:
    add_etcd_environment(made, machine, cluster.control_planes)
    add_api_server_environment(made, machine, cluster.control_planes)
    made.add_pair("etc/etcd/ca", pairs["etcd-ca"])
    made.add_pair("etc/etcd/etcd-server", pairs[f"etcd-server/{machine.name}"])
    made.add(f"{KUBERNETES}/etcd-ca.crt", pairs["etcd-ca"][0])
    made.add(f"{KUBERNETES}/front-proxy-ca.crt", pairs["front-proxy-ca"][0])
    for stem in ("ca", "kube-api-server", "service-accounts", "etcd-client", "front-proxy-client"):
        made.add_pair(f"{KUBERNETES}/{stem}", pairs[stem])
    for component in ("kube-controller-manager", "kube-scheduler"):
        made.add_yaml(
            f"{KUBERNETES}/{component}.kubeconfig",
            _kubeconfig(LOCAL_API, f"system:{component}", pairs, component),
            0o600,
        )
    made.add_yaml(cluster.admin_kubeconfig, _kubeconfig(cluster.endpoint, "admin", pairs, "admin"), 0o600)
    made.links["root/.kube/config"] = f"/{cluster.admin_kubeconfig}"
    made.add_yaml(SCHEDULER_CONFIG, scheduler_configuration())


def _node(made: Tree, cluster: spec.Cluster, machine: spec.Machine, pairs: Pairs) -> None:
    made.add("var/lib/kubelet/ca.crt", pairs["ca"][0])
    own = f"kubelet/{machine.name}"
    made.add_pair("var/lib/kubelet/kubelet", pairs[own])
    made.add_yaml(
        "var/lib/kubelet/kubeconfig", _kubeconfig(cluster.endpoint, f"system:node:{machine.name}", pairs, own), 0o600
    )
    made.add_yaml("var/lib/kubelet/kubelet-config.yaml", kubelet_configuration(cluster, machine), 0o600)
    made.add_yaml(
        "var/lib/kube-proxy/kubeconfig", _kubeconfig(cluster.endpoint, "system:kube-proxy", pairs, "kube-proxy"), 0o600
    )
    made.add_yaml("var/lib/kube-proxy/kube-proxy-config.yaml", proxy_configuration(cluster))


def encryption_configuration(key: bytes) -> dict[str, object]:
    """Return the configuration that encrypts Secrets in etcd. Those that were written earlier can still be read."""
    keys = [{"name": "key1", "secret": base64.b64encode(key).decode()}]
    providers = [{"aescbc": {"keys": keys}}, {"identity": {}}]
    return {
        "kind": "EncryptionConfiguration",
        "apiVersion": "apiserver.config.k8s.io/v1",
        "resources": [{"resources": ["secrets"], "providers": providers}],
    }


def scheduler_configuration() -> dict[str, object]:
    return {
        "apiVersion": "kubescheduler.config.k8s.io/v1",
        "kind": "KubeSchedulerConfiguration",
        "clientConnection": {"kubeconfig": f"/{KUBERNETES}/kube-scheduler.kubeconfig"},
        "enableProfiling": False,
        "leaderElection": {"leaderElect": True},
    }


def kubelet_configuration(cluster: spec.Cluster, machine: spec.Machine) -> dict[str, object]:
    """Return a machine's KubeletConfiguration. A control plane is tainted, unless there are no workers."""
    taints = [TAINT] if machine.role == "control-plane" and cluster.workers else []
    if machine.taints is not None:
        taints = [label_syntax.parse_taint(taint) for taint in machine.taints]
    return {
        "kind": "KubeletConfiguration",
        "apiVersion": "kubelet.config.k8s.io/v1beta1",
        "authentication": {
            "anonymous": {"enabled": False},
            "webhook": {"enabled": True},
            "x509": {"clientCAFile": "/var/lib/kubelet/ca.crt"},
        },
        "authorization": {"mode": "Webhook"},
        "cgroupDriver": "cgroupfs",
        "clusterDomain": cluster.dns_domain,
        "clusterDNS": [cluster.dns_address],
        "resolvConf": "/etc/resolv.conf",
        "runtimeRequestTimeout": "15m",
        "tlsCertFile": "/var/lib/kubelet/kubelet.crt",
        "tlsPrivateKeyFile": "/var/lib/kubelet/kubelet.key",
        **spec.DISK_IS_SHARED,
        **component_flags.gates(cluster, "kubelet"),
        **({"registerWithTaints": taints} if taints else {}),
    }


def proxy_configuration(cluster: spec.Cluster) -> dict[str, object]:
    """Return kube-proxy's configuration. Where iptables does not work, kube-proxy takes another mode."""
    return {
        "kind": "KubeProxyConfiguration",
        "apiVersion": "kubeproxy.config.k8s.io/v1alpha1",
        "clientConnection": {"kubeconfig": "/var/lib/kube-proxy/kubeconfig"},
        "mode": "iptables" if cluster.components.proxy_mode == "auto" else cluster.components.proxy_mode,
        "clusterCIDR": cluster.pod_network,
        **component_flags.gates(cluster, "kube-proxy"),
    }
