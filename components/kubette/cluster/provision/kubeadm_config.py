"""Builds kubeadm's configuration for `kubette up`, with the audit log, an external etcd and the user's settings."""

from collections.abc import Sequence

from kubette.api import changes, releases
from kubette.cluster import label_syntax
from kubette.cluster.errors import ConfigError
from kubette.cluster.provision import beta_apis, component_flags, external_etcd, kubeadm_patches
from kubette.cluster.provision.kubeadm_patches import Document
from kubette.component_base.installation import shipped_files
from kubette.machines import spec
from kubette.stdx.mappings import get_dotted

CONFIG = "root/kubeadm-config.yaml"
AUDIT_POLICY = "etc/kubernetes/audit-policy.yaml"
AUDIT_LOGS = "var/log/kubernetes/audit"
AUDIT_FLAGS = {
    "audit-log-maxage": "30",
    "audit-log-maxbackup": "2",
    "audit-log-maxsize": "20",
    "audit-log-path": f"/{AUDIT_LOGS}/audit.log",
    "audit-policy-file": f"/{AUDIT_POLICY}",
}
_AUDIT_VOLUMES = (
    {
        "name": "audit-policy",
        "hostPath": f"/{AUDIT_POLICY}",
        # Guides tell users to add a mount of this file, and a pod is invalid if two mounts spell their path alike.
        "mountPath": "/etc/kubernetes/./audit-policy.yaml",
        "readOnly": True,
        "pathType": "File",
    },
    {
        "name": "audit-logs",
        "hostPath": f"/{AUDIT_LOGS}",
        "mountPath": f"/{AUDIT_LOGS}",
        "pathType": "DirectoryOrCreate",
    },
)
# The machines and the gateway depend on these fields, so a patch may not change them.
_FIXED_FIELDS = (
    "nodeRegistration.name",
    "localAPIEndpoint.advertiseAddress",
    "localAPIEndpoint.bindPort",
    "controlPlane.localAPIEndpoint",
    "controlPlaneEndpoint",
    "kubernetesVersion",
    "certificatesDir",
    "networking.podSubnet",
    "networking.serviceSubnet",
    "networking.dnsDomain",
    "etcd.external",
)


def audit_policy() -> str:
    """Return the API servers' audit policy. `kubette trace` reads the resulting log."""
    return (shipped_files.MANIFESTS / "audit-policy.yaml").read_text()


def _is_old(cluster: spec.Cluster) -> bool:
    return not changes.WRITES_V1BETA4.is_in(releases.parse(cluster.kubernetes_version).minor)


def _version(cluster: spec.Cluster) -> str:
    return f"kubeadm.k8s.io/{'v1beta3' if _is_old(cluster) else 'v1beta4'}"


def patches_of(cluster: spec.Cluster, machine: spec.Machine) -> list[kubeadm_patches.Patch]:
    return [*cluster.components.kubeadm_patches, *machine.kubeadm_patches]


def joins_by_file(cluster: spec.Cluster, machine: spec.Machine) -> bool:
    """Return whether the machine needs something that no flag of `kubeadm join` can say."""
    return bool(patches_of(cluster, machine)) or _node(cluster, machine) != {"nodeRegistration": {"name": machine.name}}


def _node(cluster: spec.Cluster, machine: spec.Machine) -> Document:
    """Return the fields that InitConfiguration and JoinConfiguration share."""
    registration: Document = {"name": machine.name}
    if machine.taints is not None:
        registration["taints"] = [label_syntax.parse_taint(taint) for taint in machine.taints]
    elif not cluster.workers:
        registration["taints"] = []  # The control planes have to run everybody's pods.
    if flags := component_flags.of(cluster, "kubelet", machine):
        registration["kubeletExtraArgs"] = flags
    fields: Document = {"nodeRegistration": registration}
    if any(kubeadm_patches.files(patches_of(cluster, machine))):
        fields["patches"] = {"directory": f"/{kubeadm_patches.DIRECTORY}"}
    return fields


def join_configuration(
    cluster: spec.Cluster, machine: spec.Machine, token: str, pin: str, certificate_key: str
) -> dict[str, object]:
    """JoinConfiguration for any machine but the first control plane."""
    discovery = {"token": token, "apiServerEndpoint": cluster.endpoint, "caCertHashes": pin.split(",")}
    join = {
        "apiVersion": _version(cluster),
        "kind": "JoinConfiguration",
        "discovery": {"bootstrapToken": discovery},
        **_node(cluster, machine),
    }
    if machine.role == "control-plane":
        endpoint = {"advertiseAddress": machine.address}
        join["controlPlane"] = {"localAPIEndpoint": endpoint, "certificateKey": certificate_key}
    return _in_its_version(cluster, _patched(join, patches_of(cluster, machine)))


def configuration(
    cluster: spec.Cluster, token: str, certificate_key: str, machine: spec.Machine | None = None
) -> list[dict[str, object]]:
    """InitConfiguration, ClusterConfiguration and the components' documents, by default for the first control plane."""
    first = machine or cluster.control_planes[0]
    endpoint: dict[str, object] = {"advertiseAddress": first.address}
    if first.found.api_port != spec.API_PORT:
        endpoint["bindPort"] = first.found.api_port
    patches = patches_of(cluster, first)
    init = {
        "apiVersion": _version(cluster),
        "kind": "InitConfiguration",
        "bootstrapTokens": [{"token": token}],
        "localAPIEndpoint": endpoint,
        **_node(cluster, first),
    }
    if cluster.uses_load_balancer:
        init["certificateKey"] = certificate_key
    if cluster.components.proxy_mode == "none":
        init["skipPhases"] = ["addon/kube-proxy"]
    kubelet = {
        "apiVersion": "kubelet.config.k8s.io/v1beta1",
        "kind": "KubeletConfiguration",
        **spec.DISK_IS_SHARED,
        **component_flags.gates(cluster, "kubelet"),
    }
    settings = _patched(_cluster_configuration(cluster), patches)
    documents = [
        _patched(init, patches),
        _completed(cluster, settings),
        _patched(kubelet, patches),
    ]
    proxy = _patched(_proxy_configuration(cluster), patches)
    if proxy.keys() - {"apiVersion", "kind"}:
        documents.append(proxy)
    return [_in_its_version(cluster, document) for document in documents]


def _cluster_configuration(cluster: spec.Cluster) -> Document:
    document: Document = {
        "apiVersion": _version(cluster),
        "kind": "ClusterConfiguration",
        "kubernetesVersion": cluster.kubernetes_version,
        "networking": {
            "podSubnet": cluster.pod_network,
            "serviceSubnet": cluster.service_network,
            "dnsDomain": cluster.dns_domain,
        },
        # A JSON patch can add only to what exists, so the lists and mappings are there even if they are empty.
        "apiServer": {"certSANs": [], "extraArgs": component_flags.of(cluster, "kube-apiserver")},
        "controllerManager": {"extraArgs": component_flags.of(cluster, "kube-controller-manager")},
        "scheduler": {"extraArgs": component_flags.of(cluster, "kube-scheduler")},
    }
    etcd_flags = component_flags.of(cluster, "etcd")
    if cluster.external_etcd:
        document["etcd"] = {"external": external_etcd.as_seen_by_kubeadm(cluster)}
    elif etcd_flags:
        document["etcd"] = {"local": {"extraArgs": etcd_flags}}
    if cluster.uses_load_balancer:
        document["controlPlaneEndpoint"] = cluster.endpoint
    return document


def _completed(cluster: spec.Cluster, document: Document) -> Document:
    """Add our names and our audit log after the patches, because a merge patch would replace these lists."""
    result = {key: value for key, value in document.items() if value != {"extraArgs": {}}}
    own_names = ("127.0.0.1", "localhost", cluster.load_balancer_address, spec.HOST_NAME)
    server = document.get("apiServer") or {}
    try:
        flags = dict(server.get("extraArgs") or {})
        names = [*own_names, *(name for name in server.get("certSANs") or () if name not in own_names)]
        volumes = list(server.get("extraVolumes") or ())
    except (AttributeError, TypeError, ValueError):
        return result  # kubeadm says which field has the wrong type.
    if not flags.keys() & {"audit-policy-file", "audit-log-path"}:
        flags = AUDIT_FLAGS | flags
        volumes += _AUDIT_VOLUMES
    result["apiServer"] = {**server, "certSANs": names, "extraArgs": flags, "extraVolumes": volumes}
    return result


def _proxy_configuration(cluster: spec.Cluster) -> Document:
    document: Document = {
        "apiVersion": "kubeproxy.config.k8s.io/v1alpha1",
        "kind": "KubeProxyConfiguration",
        **component_flags.gates(cluster, "kube-proxy"),
    }
    if cluster.components.proxy_mode not in ("auto", "none"):
        document["mode"] = cluster.components.proxy_mode
    if cluster.has_containerd:
        # Upstream's kube-proxy would size the kernel's table of connections, which is the host's.
        document["conntrack"] = {"maxPerCore": 0}
    return document


def _patched(document: Document, patches: Sequence[kubeadm_patches.Patch]) -> Document:
    result = kubeadm_patches.applied(document, patches)
    for path in _FIXED_FIELDS:
        before = get_dotted(document, path) or (spec.API_PORT if path.endswith("bindPort") else None)
        if get_dotted(result, path) not in (before, get_dotted(document, path)):
            raise ConfigError(f"a kubeadm patch cannot change {document['kind']}.{path}, because kubette sets it")
    return result


def _in_its_version(cluster: spec.Cluster, document: Document) -> Document:
    document = beta_apis.left_out(cluster, document)
    if _is_old(cluster) or not document["apiVersion"].startswith("kubeadm."):
        return document
    return dict(kubeadm_patches.with_listed_flags(document))
