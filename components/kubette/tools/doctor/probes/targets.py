"""Pure: what to try from each machine: its credentials, Services and names.

Old rules and old names keep working after kube-proxy or DNS has lost the API server. So the doctor also tries the
newest Service, and sends their requests to the API server with their own credentials.
"""

from collections.abc import Iterator
from dataclasses import dataclass
from typing import ClassVar

from kubette.apimachinery import k8s, meta, selectors
from kubette.client import resources
from kubette.stdx import ip_family
from kubette.stdx.mappings import get_in
from kubette.tools.doctor import reading, settings
from kubette.tools.doctor.facts import Facts, Machine, Need

BOOT_S = 15.0  # For this long after a boot, the API may still show the pods of the previous one as ready.
BOOTING = "the machine has only just booted"
SERVICE_AGE_S_MIN = 2.0  # A lookup that comes too early would put "no such name" into the cache of DNS.
DNS_CACHE_S = 35.0  # For this long, DNS may give the address of an earlier Service with the same name.
ENDPOINTS_MAX = 8
PROXY = "kube-proxy"
_KUBECONFIGS = (
    "/etc/kubernetes/admin.conf",
    "/etc/kubernetes/super-admin.conf",
    "/etc/kubernetes/kubelet.conf",
    "/var/lib/kubernetes/admin.kubeconfig",
    "/var/lib/kube-proxy/kubeconfig",
    "/root/.kube/config",
)
_ANY_USER = ("/api",)
_OF_PROXY_AND_DNS = (resources.SERVICES.path(), resources.ENDPOINTSLICES.path())


@dataclass(frozen=True, slots=True)
class Request:
    """Requests to the API server, with a kubeconfig or with the service account of a pod."""

    need: ClassVar[Need] = Need.CLIENT
    subject: str
    paths: tuple[str, ...]
    kubeconfig: str = ""
    pod_uid: str = ""
    server: str = ""
    excuse: str = ""
    server_name: str = ""  # what the certificate must have, if that is not the host of `server`


@dataclass(frozen=True, slots=True)
class Connection:
    """A TCP connection to a Service. It is the Service's fault only if its `endpoints` accept one."""

    need: ClassVar[Need] = Need.SERVICE
    subject: str
    address: str
    port: int
    endpoints: tuple[tuple[str, int], ...] = ()
    excuse: str = ""


@dataclass(frozen=True, slots=True)
class ProxyHealth:
    """A request to kube-proxy's health port, which shows a proxy that hangs or cannot write its rules."""

    need: ClassVar[Need] = Need.SERVICE
    address: str
    subject: str = PROXY
    excuse: str = ""


@dataclass(frozen=True, slots=True)
class Lookup:
    """A query to the DNS server that this node gives its pods."""

    need: ClassVar[Need] = Need.LOOKUP
    subject: str
    server: str
    address: str
    must_match: bool = True
    excuse: str = ""


# A target with an `excuse` is tried once. If it fails, it counts as untried, for that reason.
Target = Request | Connection | ProxyHealth | Lookup


def plan(facts: Facts, machine: Machine) -> list[Target]:
    found: list[Target] = [*_kubeconfig_requests(machine)]
    if facts.knows("services") and facts.find(resources.NODES, machine.node_name):
        found += _pod_requests(facts, machine)
        found += _connections(facts, machine)
        found += _doubtful_ports(facts, machine)
        found += _lookups(facts, machine)
    return found


def kubeconfigs(machine: Machine) -> list[str]:
    """Return the kubeconfigs that lead to this cluster. Others may belong to a webhook, or to another cluster."""
    components = ("kubelet", "kube-controller-manager", "kube-scheduler", PROXY)
    named = [machine.flags(component).get("kubeconfig", "") for component in components]
    return [path for path in dict.fromkeys((*named, *_KUBECONFIGS)) if path in machine.files]


def _kubeconfig_requests(machine: Machine) -> Iterator[Request]:
    for path in () if machine.is_reset else kubeconfigs(machine):
        yield Request(path, _OF_PROXY_AND_DNS if PROXY in path else _ANY_USER, kubeconfig=path)


def _system_pods(facts: Facts, app: str) -> list[k8s.Pod]:
    pods = (pod for pod in facts.all(resources.PODS) if meta.namespace(pod) == "kube-system")
    return [pod for pod in pods if meta.labels(pod).get("k8s-app") == app and not meta.is_being_deleted(pod)]


def _pod_requests(facts: Facts, machine: Machine) -> Iterator[Request]:
    running = {c.pod for c in machine.containers if c.namespace == "kube-system" and c.state == "CONTAINER_RUNNING"}
    # DNS pods go through the Service, which has a probe of its own. This way tests only their credentials.
    servers = {PROXY: _proxy_server(facts), "kube-dns": f"https://{settings.running_server(facts)}"}
    service_address = get_in(facts.find(resources.SERVICES, "default/kubernetes"), "spec", "clusterIP") or ""
    for app, server in servers.items():
        for pod in _system_pods(facts, app):
            is_ours = app == PROXY or any("coredns" in each["image"] for each in pod["spec"]["containers"])
            if is_ours and server and meta.name(pod) in running:
                subject = f"pod/{meta.name(pod)}"
                name = "" if app == PROXY else service_address
                yield Request(
                    subject,
                    _OF_PROXY_AND_DNS,
                    pod_uid=meta.uid(pod),
                    server=server,
                    excuse=_boot(machine),
                    server_name=name,
                )


def _proxy_server(facts: Facts) -> str:
    text = get_in(facts.find(resources.CONFIGMAPS, f"kube-system/{PROXY}"), "data", "kubeconfig.conf") or ""
    return reading.kubeconfig_server(text)


def _boot(machine: Machine) -> str:
    return BOOTING if machine.uptime_s < BOOT_S else ""


def _proxy_excuse(facts: Facts, machine: Machine) -> str:
    if not facts.wants_proxy or (facts.by_hand and facts.style == "systemd" and not machine.runs(PROXY)):
        return "the cluster was created without kube-proxy"
    node = facts.find(resources.NODES, machine.node_name) or {}
    here = [pod for pod in _system_pods(facts, PROXY) if get_in(pod, "spec", "nodeName") == machine.node_name]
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


def _connections(facts: Facts, machine: Machine) -> Iterator[Connection | ProxyHealth]:
    excuse = _proxy_excuse(facts, machine)
    slices = reading.slices_by_service(facts.all(resources.ENDPOINTSLICES))
    has_newest = False
    for service in _services(facts):
        spec = service["spec"]
        subject = f"service/{meta.name(service)}{reading.in_namespace(service)}"
        port = next((port for port in spec.get("ports") or () if port.get("protocol", "TCP") == "TCP"), None)
        if port is None:
            continue
        if _is_api(service):
            yield Connection(subject, spec["clusterIP"], port["port"], excuse=excuse)
        elif not has_newest and _is_proxied_everywhere(service):
            endpoints = _endpoints(slices.get(meta.key(service), []), port.get("name") or "", spec["clusterIP"])
            if 0 < len(endpoints) <= ENDPOINTS_MAX and not _is_guarded(facts, service):
                has_newest = True
                yield Connection(subject, spec["clusterIP"], port["port"], endpoints, excuse)
    if machine.runs(PROXY):
        yield ProxyHealth(machine.address, excuse=excuse)


def port_subject(service: k8s.Service, port: k8s.ServicePort) -> str:
    return f"port {port['port']} of service/{meta.name(service)}{reading.in_namespace(service)}"


def _doubtful_ports(facts: Facts, machine: Machine) -> Iterator[Connection]:
    """Try each undeclared targetPort on one pod. Its own node does that, because no network policy keeps it out."""
    for service in facts.all(resources.SERVICES):
        pod = next((pod for pod in reading.pods_of(facts, service) if meta.is_condition_true(pod, "Ready")), None)
        address = get_in(pod, "status", "podIP")
        if not address or get_in(pod, "spec", "nodeName") != machine.node_name:
            continue
        for port in reading.undeclared_ports(facts, service):
            if port.get("protocol", "TCP") == "TCP":
                endpoint = (address, int(port["targetPort"]))
                yield Connection(port_subject(service, port), *endpoint, endpoints=(endpoint,))


def _is_proxied_everywhere(service: k8s.Service) -> bool:
    is_foreign = "service.kubernetes.io/service-proxy-name" in meta.labels(service)
    return not is_foreign and service["spec"].get("internalTrafficPolicy") != "Local"


def _endpoints(slices: list[k8s.EndpointSlice], port_name: str, address: str) -> tuple[tuple[str, int], ...]:
    found = []
    for each in slices:
        port = next((one.get("port") for one in each.get("ports") or () if (one.get("name") or "") == port_name), None)
        if port and each.get("addressType") == ip_family.of(address).name:
            found += [(endpoint["addresses"][0], port) for endpoint in reading.ready_endpoints([each])]
    return tuple(found)


def _is_guarded(facts: Facts, service: k8s.Service) -> bool:
    """Return whether a network policy limits who may connect to the pods. It may admit pods, and still no node."""
    namespace = meta.namespace(service)
    wanted = service["spec"].get("selector") or {}
    pods = [p for p in facts.all(resources.PODS) if meta.namespace(p) == namespace]
    backends = [meta.labels(pod) for pod in pods if reading.matches(meta.labels(pod), wanted)]
    for policy in facts.all(resources.NETWORKPOLICIES):
        if meta.namespace(policy) == namespace and "Ingress" in (policy["spec"].get("policyTypes") or ()):
            if any(map(selectors.from_label_selector(policy["spec"].get("podSelector") or {}).matches, backends)):
                return True
    return False


def _lookups(facts: Facts, machine: Machine) -> Iterator[Lookup]:
    server = settings.dns_server(machine)
    domain = settings.of_kubelet(machine, "cluster-domain", "clusterDomain") or facts.dns_domain
    excuse = _proxy_excuse(facts, machine) or _dns_excuse(facts)
    services = _services(facts)
    chosen = {meta.key(service): service for service in (*filter(_is_api, services), *services[:1])}
    for service in chosen.values() if server else ():
        name = f"{meta.name(service)}.{meta.namespace(service)}.svc.{domain}"
        must_match = _is_api(service) or reading.age_s(service, facts.now) > DNS_CACHE_S
        yield Lookup(name, server, service["spec"]["clusterIP"], must_match, excuse)


def _dns_excuse(facts: Facts) -> str:
    service = settings.dns_service(facts)
    if service is None:
        return "the cluster has no Service kube-dns" if facts.by_hand else ""
    if _is_guarded(facts, service):
        return "a network policy may keep nodes from reaching DNS"
    if reading.awaits_cni(facts):
        return "DNS waits for a network plugin"
    pods = _system_pods(facts, "kube-dns")
    slices = reading.slices_by_service(facts.all(resources.ENDPOINTSLICES)).get(meta.key(service), [])
    is_young = any(reading.age_s(obj, facts.now) < 2 * BOOT_S for obj in (service, *pods))
    is_booting = any(machine.uptime_s < 2 * BOOT_S for machine in facts.powered)
    if (is_young or is_booting) and not reading.ready_endpoints(slices):
        return "the DNS pods are still starting"
    return next(filter(None, map(_boot, facts.powered)), "")
