"""Pure: what to try from each machine: its credentials, Services and names.

Old rules and old names keep working after kube-proxy or DNS has lost the API server. So the doctor also tries the
newest Service, and sends their requests to the API server with their own credentials.
"""

import contextlib
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field

from kubette.apimachinery import k8s, meta
from kubette.client import resources
from kubette.stdx import go_urls, ip_family
from kubette.stdx.mappings import get_in
from kubette.tools.doctor import pod_states, reading, settings
from kubette.tools.doctor.commands import ref
from kubette.tools.doctor.facts import Facts, Machine, Need

BOOT_S = 15.0  # For this long after a boot, the API may still show the pods of the previous one as ready.
BOOTING = "the machine has only just booted"
SERVICE_AGE_S_MIN = 2.0  # A lookup that comes too early would put "no such name" into the cache of DNS.
DNS_CACHE_S = 35.0  # For this long, DNS may give the address of an earlier Service with the same name.
ENDPOINTS_MAX = 8
_STARTING_S = 10.0  # A pod without a readiness probe is ready before its server listens.
PROXY = "kube-proxy"
_KUBECONFIGS = (
    *(settings.ADMIN_KUBECONFIG, "/etc/kubernetes/super-admin.conf", settings.KUBELET_KUBECONFIG),
    *("/var/lib/kubernetes/admin.kubeconfig", "/var/lib/kube-proxy/kubeconfig", settings.ROOT_KUBECONFIG),
)
_ANY_USER = ("/api",)
_OF_PROXY_AND_DNS = (resources.SERVICES.path(), resources.ENDPOINTSLICES.path())


@dataclass(frozen=True)
class _Target:
    """Something to try. With an `excuse` it is tried once, and if it fails, it counts as untried for that reason."""

    subject: str
    excuse: str = field(default="", kw_only=True)


@dataclass(frozen=True)
class Request(_Target):
    """Requests to the API server, with a kubeconfig or with the service account of a pod."""

    paths: tuple[str, ...]
    kubeconfig: str = ""
    pod_uid: str = ""
    server: str = ""
    server_name: str = ""  # what the certificate must have, if that is not the host of `server`
    need: Need = Need.CLIENT


@dataclass(frozen=True)
class Connection(_Target):
    """A TCP connection to a Service. It is the Service's fault only if its `endpoints` accept one."""

    address: str
    port: int
    endpoints: tuple[tuple[str, int], ...] = ()
    need = Need.SERVICE


@dataclass(frozen=True)
class ProxyHealth(_Target):
    """A request to kube-proxy's health port, which shows a proxy that hangs or cannot write its rules."""

    address: str
    need = Need.SERVICE


@dataclass(frozen=True)
class Lookup(_Target):
    """A query to the DNS server that this node gives its pods."""

    server: str
    address: str
    must_match: bool = True
    need = Need.LOOKUP


@dataclass(frozen=True)
class PodPort(_Target):
    """The port of a pod to which a Service leads."""

    address: str
    port: int
    need = Need.POD_PORT


@dataclass(frozen=True)
class FromPod(_Target):
    """Traffic from the pod at `address`, which the node must forward. A plain `goal` is another pod's address."""

    address: str
    goal: Connection | Lookup | str
    need = Need.POD_TRAFFIC


Target = Request | Connection | ProxyHealth | Lookup | PodPort | FromPod


def plan(facts: Facts, machine: Machine) -> list[Target]:
    paths = [] if machine.is_reset else kubeconfigs(machine)
    found: list[Target] = [Request(path, _OF_PROXY_AND_DNS if PROXY in path else _ANY_USER, path) for path in paths]
    if facts.copy:  # All other targets come from objects, which describe the original.
        return found
    found += _encrypted_lists(machine, list(facts.control_planes))
    published = go_urls.parse_or_empty(settings.published_url(facts))
    with contextlib.suppress(ValueError):  # The port is too large.
        if published.hostname and settings.has_yet_to_join(facts, machine):
            found.append(Connection(settings.CLUSTER_INFO, published.hostname, published.port or 443))
    if facts.knows("services") and facts.find(resources.NODES, machine.node_name):
        found += _pod_requests(facts, machine)
        found += _connections(facts, machine)
        found += _pod_ports(facts, machine)
        found += _lookups(facts, machine)
        found += _from_pod(facts, machine, tuple(found))
    return found


def kubeconfigs(machine: Machine) -> list[str]:
    """Return the kubeconfigs that lead to this cluster. Others may belong to a webhook, or to another cluster."""
    components = ("kubelet", "kube-controller-manager", "kube-scheduler", PROXY)
    named = [machine.flags(component).get("kubeconfig", "") for component in components]
    return [path for path in dict.fromkeys((*named, *_KUBECONFIGS)) if path in machine.files]


def _encrypted_lists(machine: Machine, servers: list[Machine]) -> Iterator[Request]:
    """Ask an API server itself if the others have other keys. A response through the endpoint could be anyone's."""
    if machine.runs("kube-apiserver") and len(set(map(settings.encryption, servers))) > 1:
        own = settings.own_server(machine)
        for resource in (resources.SECRETS, resources.CONFIGMAPS):
            yield Request(resource.resource, (resource.path(),), settings.ADMIN_KUBECONFIG, server=own, need=Need.LIST)


def _pod_requests(facts: Facts, machine: Machine) -> Iterator[Request]:
    running = {c.pod for c in machine.containers if c.namespace == "kube-system" and c.state == "CONTAINER_RUNNING"}
    of_proxy = get_in(facts.find(resources.CONFIGMAPS, f"kube-system/{PROXY}"), "data", "kubeconfig.conf") or ""
    # DNS pods go through the Service, which has a probe of its own. This way tests only their credentials.
    servers = {PROXY: reading.kubeconfig_server(of_proxy), "kube-dns": settings.running_server(facts)}
    service_address = get_in(facts.find(resources.SERVICES, "default/kubernetes"), "spec", "clusterIP") or ""
    for app, server in servers.items():
        for pod in reading.system_pods(facts, app):
            is_ours = app == PROXY or any("coredns" in each["image"] for each in pod["spec"]["containers"])
            if is_ours and server and meta.name(pod) in running:
                name = "" if app == PROXY else service_address
                subject = f"pod/{meta.name(pod)}"
                yield Request(subject, _OF_PROXY_AND_DNS, "", meta.uid(pod), server, name, excuse=_boot(machine))


def _boot(machine: Machine) -> str:
    return BOOTING if machine.uptime_s < BOOT_S else ""


def _proxy_excuse(facts: Facts, machine: Machine) -> str:
    if not facts.wants_proxy or (facts.by_hand and facts.style == "systemd" and not machine.runs(PROXY)):
        return "the cluster was created without kube-proxy"
    node = facts.find(resources.NODES, machine.node_name) or {}
    here = [pod for pod in reading.system_pods(facts, PROXY) if get_in(pod, "spec", "nodeName") == machine.node_name]
    if any(reading.age_s(obj, facts.now) < BOOT_S for obj in (node, *here)):
        return "kube-proxy is still starting"
    return _boot(machine)


def _services(facts: Facts) -> list[k8s.Service]:
    """Return the Services that have an address, the newest first."""
    found = [one for one in facts.all(resources.SERVICES) if get_in(one, "spec", "clusterIP") not in (None, "", "None")]
    found = [one for one in found if reading.age_s(one, facts.now) > SERVICE_AGE_S_MIN or _is_api(one)]
    return sorted(found, key=lambda service: reading.age_s(service, facts.now))


def _is_api(service: k8s.Service) -> bool:
    return meta.key(service) == "default/kubernetes"


def _may_connect(facts: Facts, service: k8s.Service) -> bool:
    return facts.is_asked or _is_api(service) or service is settings.dns_service(facts)


def _connections(facts: Facts, machine: Machine) -> Iterator[Connection | ProxyHealth]:
    excuse = _proxy_excuse(facts, machine)
    slices = reading.slices_by_service(facts.all(resources.ENDPOINTSLICES))
    has_newest = False
    for service in _services(facts):
        spec = service["spec"]
        address = ip_family.canonical(spec["clusterIP"])
        subject = str(ref("service", service))
        port = next((port for port in spec.get("ports") or () if port.get("protocol", "TCP") == "TCP"), None)
        if port is None or not _may_connect(facts, service):
            continue
        is_foreign = "service.kubernetes.io/service-proxy-name" in meta.labels(service)
        if _is_api(service):
            yield Connection(subject, address, port["port"], excuse=excuse)
        elif not has_newest and not is_foreign and spec.get("internalTrafficPolicy") != "Local":
            endpoints = _endpoints(slices.get(meta.key(service), []), port.get("name") or "", address)
            if 0 < len(endpoints) <= ENDPOINTS_MAX and not _is_guarded(facts, service):
                has_newest = True
                yield Connection(subject, address, port["port"], endpoints, excuse=excuse)
    if machine.runs(PROXY):
        yield ProxyHealth(PROXY, machine.address, excuse=excuse)


def port_subject(service: k8s.Service, port: k8s.ServicePort) -> str:
    return f"port {port['port']} of {ref('service', service)}"


def _pod_ports(facts: Facts, machine: Machine) -> Iterator[PodPort]:
    """Look at each targetPort of each Service, in one of its pods."""
    for service in facts.all(resources.SERVICES):
        if not _may_connect(facts, service):
            continue
        pod = _oldest(reading.pods_of(facts, service))
        if pod is None or pod["spec"].get("nodeName") != machine.node_name:
            continue
        ready_s = facts.now - reading.moment(reading.condition(pod, "Ready").get("lastTransitionTime"))
        excuse = "the pod has only just started" if ready_s < _STARTING_S else _boot(machine)
        for port in service["spec"].get("ports") or ():
            number = pod_states.port_number(pod, port.get("targetPort", port["port"]))
            if number and port.get("protocol", "TCP") == "TCP":
                yield PodPort(port_subject(service, port), pod["status"]["podIP"], number, excuse=excuse)


def _oldest(pods: Iterable[k8s.Pod]) -> k8s.Pod | None:
    """Return the ready pod that is least likely to go away during a probe."""
    serving = [pod for pod in pods if pod_states.is_serving(pod) and get_in(pod, "status", "podIP")]
    return min(serving, key=meta.creation_timestamp, default=None)


def _unrestricted_pod(facts: Facts, pods: Iterable[k8s.Pod], machine: Machine, direction: str) -> k8s.Pod | None:
    running = {(each.namespace, each.pod) for each in machine.containers if each.state == "CONTAINER_RUNNING"}
    here = [pod for pod in pods if (meta.namespace(pod), meta.name(pod)) in running]
    routed = [pod for pod in here if not pod["spec"].get("hostNetwork")]
    return _oldest(pod for pod in routed if not pod_states.policies(facts, pod, direction))


def _from_pod(facts: Facts, machine: Machine, of_node: Iterable[Target]) -> Iterator[FromPod]:
    """Let one pod try the Services and names that its node tries, and a pod of each other node."""
    pods = facts.all(resources.PODS)
    pod = _unrestricted_pod(facts, pods, machine, "Egress")
    if pod is None:
        return
    address = pod["status"]["podIP"]
    for goal in of_node:
        if isinstance(goal, Connection | Lookup):
            yield FromPod(goal.subject, address, goal, excuse=goal.excuse)
    peers = pods if facts.is_asked else reading.system_pods(facts, "kube-dns")
    for other in facts.powered:
        if other is not machine and (peer := _unrestricted_pod(facts, peers, other, "Ingress")):
            subject = f"{pod_states.where(peer)} on {other.name}"
            yield FromPod(subject, address, peer["status"]["podIP"], excuse=_boot(machine) or _boot(other))


def _endpoints(slices: list[k8s.EndpointSlice], port_name: str, address: str) -> tuple[tuple[str, int], ...]:
    found = []
    for each in slices:
        port = next((one.get("port") for one in each.get("ports") or () if (one.get("name") or "") == port_name), None)
        if port and each.get("addressType") == ip_family.of(address).name:
            found += [(endpoint["addresses"][0], port) for endpoint in reading.ready_endpoints([each])]
    return tuple(found)


def _is_guarded(facts: Facts, service: k8s.Service) -> bool:
    """Return whether a network policy limits who may connect to the pods. It may admit pods, and still no node."""
    return any(pod_states.policies(facts, pod, "Ingress") for pod in reading.pods_of(facts, service))


def _lookups(facts: Facts, machine: Machine) -> Iterator[Lookup]:
    server = settings.dns_server(machine)
    domain = settings.of_kubelet(machine, "cluster-domain", "clusterDomain") or facts.dns_domain
    excuse = _proxy_excuse(facts, machine) or _dns_excuse(facts)
    services = _services(facts)
    chosen = {meta.key(service): service for service in (*filter(_is_api, services), *services[:1])}
    for service in chosen.values() if server else ():
        name = f"{meta.name(service)}.{meta.namespace(service)}.svc.{domain}"
        must_match = _is_api(service) or reading.age_s(service, facts.now) > DNS_CACHE_S
        yield Lookup(name, server, ip_family.canonical(service["spec"]["clusterIP"]), must_match, excuse=excuse)


def _dns_excuse(facts: Facts) -> str:
    service = settings.dns_service(facts)
    if service is None:
        return "the cluster has no Service kube-dns" if facts.by_hand else ""
    if _is_guarded(facts, service):
        return "a network policy may keep nodes from reaching DNS"
    if reading.awaits_cni(facts):
        return "DNS waits for a network plugin"
    pods = reading.system_pods(facts, "kube-dns")
    slices = reading.slices_by_service(facts.all(resources.ENDPOINTSLICES)).get(meta.key(service), [])
    is_young = any(reading.age_s(obj, facts.now) < 2 * BOOT_S for obj in (service, *pods))
    is_booting = any(machine.uptime_s < 2 * BOOT_S for machine in facts.powered)
    if (is_young or is_booting) and not reading.ready_endpoints(slices):
        return "the DNS pods are still starting"
    return next(filter(None, map(_boot, facts.powered)), "")
