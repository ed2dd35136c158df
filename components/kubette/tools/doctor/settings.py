"""Pure: reads how a cluster is set up from its own configuration. It may be nothing like what `kubette up` makes."""

from collections import Counter
from typing import Any

from kubette.apimachinery import k8s, meta
from kubette.client import resources
from kubette.stdx import go_yaml, ip_family
from kubette.stdx.mappings import get_in
from kubette.tools.doctor import reading
from kubette.tools.doctor.facts import Facts, Machine, Need, Outcome

ADMIN_KUBECONFIG = "/etc/kubernetes/admin.conf"
KUBELET_KUBECONFIG = "/etc/kubernetes/kubelet.conf"
ROOT_KUBECONFIG = "/root/.kube/config"
KUBELET_CLIENT = "/var/lib/kubelet/pki/kubelet-client-current.pem"
CLUSTER_INFO = "kube-public/cluster-info"
_KUBELET_CONFIGS = ("/var/lib/kubelet/config.yaml", "/var/lib/kubelet/kubelet-config.yaml")


def mapping(text: str) -> dict[str, Any]:
    try:
        document = go_yaml.load(text)
    except go_yaml.YamlError:
        return {}  # The component refuses such a file, and says why.
    return document if isinstance(document, dict) else {}


def field(document: object, *keys: str) -> Any:
    """Return a nested field, or None. The user's file may have any type at any level."""
    for key in keys:
        document = document.get(key) if isinstance(document, dict) else None
    return document


def mappings_in(value: object) -> list[dict[str, Any]]:
    return [item for item in value if isinstance(item, dict)] if isinstance(value, list) else []


def of_kubeadm(facts: Facts) -> dict[str, Any]:
    """Return the ClusterConfiguration that kubeadm has stored, if the API server lists it."""
    stored = facts.find(resources.CONFIGMAPS, "kube-system/kubeadm-config") if facts.knows("configmaps") else None
    return mapping(get_in(stored, "data", "ClusterConfiguration") or "")


def in_file(machine: Machine, path: str) -> dict[str, Any]:
    return mapping(machine.text(path))


def kubelet_file(machine: Machine) -> str:
    """Return the kubelet's configuration file. If its command line is unknown, try the usual places."""
    if machine.commands.get("kubelet"):
        return machine.flags("kubelet").get("config", "")
    return next((path for path in _KUBELET_CONFIGS if path in machine.files), "")


def kubelet_config(machine: Machine) -> dict[str, Any]:
    return in_file(machine, kubelet_file(machine))


def of_kubelet(machine: Machine, flag: str, *keys: str) -> Any:
    """Return a setting of the kubelet. Its flag wins over the field of its configuration file."""
    return machine.flags("kubelet").get(flag) or field(kubelet_config(machine), *keys)


def correction(machine: Machine, flag: str, key: str) -> str:
    """Return the advice to correct a setting of the kubelet in the place from which it takes the setting."""
    if machine.flags("kubelet").get(flag):
        return f"correct the flag --{flag}, and restart the kubelet"
    return f"correct {key} in {kubelet_file(machine)}, and restart the kubelet"


def is_standalone(machine: Machine) -> bool:
    """Return whether a kubelet is meant to run its static pods without any API server."""
    has_joined = KUBELET_KUBECONFIG in machine.files or "kubeconfig" in machine.flags("kubelet")
    return bool(machine.commands.get("kubelet")) and not has_joined


def kubelet_kubeconfigs(machine: Machine) -> set[str]:
    """Return the files with which a kubelet may have joined."""
    own = machine.flags("kubelet").get("kubeconfig")
    return ({own} if own else {KUBELET_KUBECONFIG, "/var/lib/kubelet/kubeconfig"}) & machine.files.keys()


def static_pod_path(machine: Machine) -> str:
    return str(of_kubelet(machine, "pod-manifest-path", "staticPodPath") or "").rstrip("/")


def dns_server(machine: Machine) -> str:
    """Return the first DNS server that the kubelet gives to pods."""
    servers = of_kubelet(machine, "cluster-dns", "clusterDNS") or ""
    return str(servers[0]) if isinstance(servers, list) else str(servers).split(",")[0]


def dns_service(facts: Facts) -> k8s.Service | None:
    """Return the Service of the cluster's DNS. Some installers, such as Kubespray, keep only its usual label."""
    of_system = [each for each in facts.all(resources.SERVICES) if meta.namespace(each) == "kube-system"]
    labelled = [each for each in of_system if meta.labels(each).get("k8s-app") == "kube-dns"]
    with_address = (each for each in labelled if get_in(each, "spec", "clusterIP") != "None")
    return facts.find(resources.SERVICES, "kube-system/kube-dns") or next(with_address, None)


def node_name(facts: Facts, machine: Machine) -> str:
    """Return the name of a machine's Node. Without a kubelet, only the Node's address may tell which it is."""
    is_joined = KUBELET_KUBECONFIG in machine.files and machine.runs("kubelet")
    if is_joined or facts.find(resources.NODES, machine.node_name):
        return machine.node_name
    for node in facts.all(resources.NODES):
        addresses = [each.get("address") for each in get_in(node, "status", "addresses") or ()]
        if machine.address in addresses and not facts.machine_of(meta.name(node)):
            return meta.name(node)
    return machine.node_name


def encryption(machine: Machine) -> str:
    return machine.text(machine.flags("kube-apiserver").get("encryption-provider-config", ""))


def api_address(machine: Machine) -> str:
    return machine.flags("kube-apiserver").get("advertise-address") or machine.address


def own_server(machine: Machine) -> str:
    return f"https://{ip_family.host_port(api_address(machine), machine.api_port)}"


def server(machine: Machine, kubeconfig: str) -> str:
    return reading.kubeconfig_server(machine.text(kubeconfig))


def has_yet_to_join(facts: Facts, machine: Machine) -> bool:
    """Return whether a machine is still outside. One with static pods has another job, or has lost its kubeconfig."""
    return facts.style == "kubeadm" and KUBELET_KUBECONFIG not in machine.files and not machine.manifests


def published_url(facts: Facts) -> str:
    """Return the server to which a join sends a machine."""
    return reading.kubeconfig_server(get_in(facts.find(resources.CONFIGMAPS, CLUSTER_INFO), "data", "kubeconfig") or "")


def endpoint(facts: Facts) -> str:
    """Return the HOST:PORT at which the cluster's clients are meant to reach the API, or an empty string."""
    votes = Counter([published_url(facts)])
    for machine in facts.machines:
        own = machine.flags("kubelet").get("kubeconfig", KUBELET_KUBECONFIG)
        votes.update(server(machine, path) for path in (ADMIN_KUBECONFIG, "/etc/kubernetes/super-admin.conf", own))
    # Any one of these files may be the broken one.
    url = next((url for url, _ in votes.most_common() if url), "")
    return url.removeprefix("https://").rstrip("/")


def running_server(facts: Facts) -> str:
    """Return the URL of one API server that runs, without any load balancer in front of it."""
    running = (own_server(machine) for machine in facts.powered if machine.runs("kube-apiserver"))
    return next(running, f"https://{facts.endpoint}")


def working_kubeconfigs(facts: Facts, machine: Machine) -> set[str]:
    return {probe.subject for probe in facts.tried(Need.CLIENT, Outcome.WORKED, machine.name)}


def has_other_users(machine: Machine) -> bool:
    """Return whether a component runs as another user than root, and so may depend on the modes of files."""
    users = [unit.get("User") for unit in machine.units.values()]
    for manifest in machine.manifests:
        users.append(field(manifest.document, "spec", "securityContext", "runAsUser"))
        users.append(field(manifest.pod.container, "securityContext", "runAsUser"))
    return any(user and user not in ("root", "0") for user in users)
