"""Pure: the file for `kubeadm init --config` on the first new server, and the files that it refers to."""

from dataclasses import dataclass

from kubette.api import changes
from kubette.apimachinery.objects import Object
from kubette.kubeadm.configuration import config
from kubette.kubeadm.control_plane import manifests
from kubette.machines import spec
from kubette.program_options.definitions.definition import Volume
from kubette.program_options.definitions.static_pods import StaticPod
from kubette.stdx.mappings import get_in
from kubette.tools.export import components
from kubette.tools.export.facts import API_SERVER, CONTROLLER_MANAGER, SCHEDULER, Facts, Reader

_SECTIONS = {API_SERVER: "apiServer", CONTROLLER_MANAGER: "controllerManager", SCHEDULER: "scheduler"}
_OLD_API = "kubeadm.k8s.io/v1beta3"
_NEW_API = "kubeadm.k8s.io/v1beta4"
# These settings suit kubette's machines, which share the host's disk, cgroups and kernel.
_KUBELET_SETTINGS_OF_KUBETTE = {**spec.DISK_IS_SHARED, "cgroupDriver": "cgroupfs"}


@dataclass(frozen=True, slots=True)
class Configuration:
    documents: list[Object]
    files: dict[str, bytes]
    notes: list[str]


def compute(facts: Facts, read: Reader) -> Configuration:
    cluster = _cluster(facts)
    defaults = {
        API_SERVER: manifests.apiserver_flags(cluster, config.Local("", "")),
        CONTROLLER_MANAGER: manifests.controller_manager_flags(cluster),
        SCHEDULER: manifests.scheduler_flags(),
    }
    document = _cluster_configuration(facts, cluster)
    is_old = document["apiVersion"] == _OLD_API
    files: dict[str, bytes] = {}
    notes: list[str] = []
    for name, section in _SECTIONS.items():
        program = facts.programs[name]
        carried = components.carry(facts, name, defaults[name], read)
        files |= carried.files
        notes += carried.notes
        fields = {
            "certSANs": _server_names(facts) if name == API_SERVER else [],
            "extraArgs": _extra_args(carried.flags, is_old),
            "extraVolumes": [_extra_volume(volume) for volume in carried.volumes],
            "extraEnvs": program.variables if isinstance(program, StaticPod) and not is_old else [],
        }
        document[section] = {key: value for key, value in fields.items() if value}
    return Configuration([document, *_node_documents(facts)], files, notes)


def api_version(facts: Facts) -> str:
    """Return the version of kubeadm's documents. All documents of one file must have the same."""
    of_release = _NEW_API if changes.WRITES_V1BETA4.is_in(facts.release.minor) else _OLD_API
    return get_in(facts.stored, "ClusterConfiguration", "apiVersion") or of_release


def _cluster(facts: Facts) -> config.Cluster:
    return config.Cluster(
        kubernetes_version=str(facts.release),
        cluster_name=get_in(facts.stored, "ClusterConfiguration", "clusterName") or "kubernetes",
        pod_subnet=facts.programs[CONTROLLER_MANAGER].flag("cluster-cidr"),
        service_subnet=facts.programs[API_SERVER].flag("service-cluster-ip-range") or facts.cluster.service_network,
        dns_domain=get_in(facts.stored, "ClusterConfiguration", "networking", "dnsDomain") or facts.cluster.dns_domain,
    )


def _cluster_configuration(facts: Facts, cluster: config.Cluster) -> Object:
    """Start from what kubeadm has stored, and leave out what describes the old servers."""
    document = {
        "apiVersion": api_version(facts),
        "kind": "ClusterConfiguration",
        **facts.stored.get("ClusterConfiguration", {}),
        "kubernetesVersion": cluster.kubernetes_version,
        "certificatesDir": cluster.certificates_dir,
        "networking": {
            "dnsDomain": cluster.dns_domain,
            "podSubnet": cluster.pod_subnet,
            "serviceSubnet": cluster.service_subnet,
        },
    }
    document.pop("controlPlaneEndpoint", None)
    # The snapshot is restored on the first control plane, even if etcd had a machine of its own here.
    local_etcd = get_in(document, "etcd", "local") or {}
    document["etcd"] = {"local": local_etcd | {"dataDir": config.ETCD_DATA_DIR}}
    return document


def _server_names(facts: Facts) -> list[str]:
    names = get_in(facts.stored, "ClusterConfiguration", "apiServer", "certSANs") or ()
    return [name for name in names if name not in (facts.cluster.load_balancer_address, spec.HOST_NAME)]


def _extra_args(flags: dict[str, list[str]], is_old: bool) -> object:
    if is_old:  # That version has one value for each flag.
        return {name: ",".join(values) for name, values in flags.items()}
    arguments = []
    for name, values in flags.items():
        arguments += [{"name": name, "value": value} for value in values]
    return arguments


def _extra_volume(volume: Volume) -> dict[str, object]:
    return {
        "name": volume.name,
        "hostPath": volume.host_path,
        "mountPath": volume.mount_path,
        "pathType": volume.path_type,
        "readOnly": volume.is_read_only,
    }


def _node_documents(facts: Facts) -> list[Object]:
    """Return the configuration of kubelets and kube-proxies. `kubeadm init` would replace it with the defaults."""
    documents = []
    if kubelet := facts.stored.get("KubeletConfiguration"):
        ours = _KUBELET_SETTINGS_OF_KUBETTE
        documents.append({key: value for key, value in kubelet.items() if key not in ours or value != ours[key]})
    if proxy := facts.stored.get("KubeProxyConfiguration"):
        conntrack = proxy.get("conntrack") or {}
        if facts.cluster.has_containerd and conntrack.get("maxPerCore") == 0:
            proxy = proxy | {"conntrack": conntrack | {"maxPerCore": None}}
        documents.append(proxy)
    return documents
