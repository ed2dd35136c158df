"""Pure: the Services, endpoints and pods of the cluster, indexed by name and by address (CoreDNS's dnsControl)."""

from collections import defaultdict
from collections.abc import Sequence
from dataclasses import dataclass

from kubette.apimachinery import k8s
from kubette.stdx import ip_family
from kubette.stdx.mappings import get_in

SERVICE_NAME = "kubernetes.io/service-name"
LABEL_LENGTH_MAX = 63


@dataclass(frozen=True, slots=True)
class Key:
    namespace: str
    name: str


@dataclass(frozen=True, slots=True)
class Port:
    """A port, with its name and protocol in lower case. A port without a number gets no SRV record."""

    name: str = ""
    protocol: str = ""
    number: int | None = None


@dataclass(frozen=True, slots=True)
class Service:
    cluster_ips: tuple[str, ...]
    ports: tuple[Port, ...]
    external_name: str

    @property
    def is_headless(self) -> bool:
        return not self.cluster_ips and not self.external_name


@dataclass(frozen=True, slots=True)
class Endpoint:
    """One ready address of a Service."""

    service: Key
    address: str
    hostname: str
    pod_name: str
    ports: tuple[Port, ...]


def _key(of: k8s.KubeObject) -> Key:
    return Key(of["metadata"]["namespace"], of["metadata"]["name"])


def _ports(listed: Sequence[k8s.ServicePort | k8s.EndpointPort] | None) -> tuple[Port, ...]:
    ports = []
    for port in listed or ():
        protocol = port.get("protocol") or "TCP"
        ports.append(Port((port.get("name") or "").lower(), protocol.lower(), port.get("port")))
    # The addresses must resolve even if there are no ports.
    return tuple(ports) or (Port(),)


def _ready_endpoints(endpoint_slice: k8s.EndpointSlice, service: Key) -> list[Endpoint]:
    ports = _ports(endpoint_slice.get("ports"))
    found = []
    for endpoint in endpoint_slice.get("endpoints") or ():
        if get_in(endpoint, "conditions", "ready") is False:
            continue
        pod_name = get_in(endpoint, "targetRef", "name") or ""
        if len(pod_name) > LABEL_LENGTH_MAX:
            pod_name = ""
        hostname = endpoint.get("hostname") or ""
        addresses = map(ip_family.canonical, endpoint.get("addresses") or ())
        found += [Endpoint(service, address, hostname, pod_name, ports) for address in addresses]
    return found


class _Index:
    """Endpoints by one of their fields, in the order in which they were added."""

    def __init__(self) -> None:
        self._by_value: dict[object, dict[Key, list[Endpoint]]] = defaultdict(dict)

    def add(self, value: object, slice_key: Key, endpoint: Endpoint) -> None:
        self._by_value[value].setdefault(slice_key, []).append(endpoint)

    def remove(self, value: object, slice_key: Key) -> None:
        self._by_value[value].pop(slice_key, None)
        if not self._by_value[value]:
            del self._by_value[value]

    def find(self, value: object) -> list[Endpoint]:
        found = []
        for endpoints in self._by_value.get(value, {}).values():
            found += endpoints
        return found


class Directory:
    """Indexes the Services, endpoints and pods. The informers write to it, and the zone reads from it."""

    def __init__(self) -> None:
        self.services: dict[Key, Service] = {}
        self.service_by_address: dict[str, Key] = {}
        self._slices: dict[Key, list[Endpoint]] = {}
        self._by_service = _Index()
        self._by_address = _Index()
        self._pod_addresses: dict[str, dict[str, str]] = {}  # by namespace and name

    def set_service(self, service: k8s.Service) -> None:
        self.remove_service(service)
        spec = service["spec"]
        addresses = spec.get("clusterIPs") or [spec.get("clusterIP", "")]
        cluster_ips = tuple(ip_family.canonical(address) for address in addresses if address and address != "None")
        external_name = spec.get("externalName", "") if spec.get("type") == "ExternalName" else ""
        self.services[_key(service)] = Service(cluster_ips, _ports(spec.get("ports")), external_name)
        self.service_by_address.update(dict.fromkeys(cluster_ips, _key(service)))

    def remove_service(self, service: k8s.Service) -> None:
        old = self.services.pop(_key(service), None)
        for address in old.cluster_ips if old else ():
            if self.service_by_address.get(address) == _key(service):
                del self.service_by_address[address]

    def set_slice(self, endpoint_slice: k8s.EndpointSlice) -> None:
        self.remove_slice(endpoint_slice)
        key = _key(endpoint_slice)
        service_name = get_in(endpoint_slice["metadata"], "labels", SERVICE_NAME)
        if not service_name or endpoint_slice.get("addressType") == "FQDN":
            return
        self._slices[key] = _ready_endpoints(endpoint_slice, Key(key.namespace, service_name))
        for endpoint in self._slices[key]:
            self._by_service.add(endpoint.service, key, endpoint)
            self._by_address.add(endpoint.address, key, endpoint)

    def remove_slice(self, endpoint_slice: k8s.EndpointSlice) -> None:
        key = _key(endpoint_slice)
        for endpoint in self._slices.pop(key, ()):
            self._by_service.remove(endpoint.service, key)
            self._by_address.remove(endpoint.address, key)

    def set_pod(self, pod: k8s.Pod) -> None:
        self.remove_pod(pod)
        key = _key(pod)
        address = get_in(pod, "status", "podIP")
        if address and not pod["metadata"].get("deletionTimestamp"):
            self._pod_addresses.setdefault(key.namespace, {})[key.name] = address

    def remove_pod(self, pod: k8s.Pod) -> None:
        key = _key(pod)
        addresses = self._pod_addresses.get(key.namespace, {})
        addresses.pop(key.name, None)
        if not addresses:
            self._pod_addresses.pop(key.namespace, None)

    def endpoints_of(self, service: Key) -> list[Endpoint]:
        return self._by_service.find(service)

    def endpoints_at(self, address: str) -> list[Endpoint]:
        return self._by_address.find(address)

    def namespace_of_pod(self, address: str) -> str | None:
        return next((namespace for namespace in self._pod_addresses if self.has_pod(namespace, address)), None)

    def has_pod(self, namespace: str, address: str) -> bool:
        return address in self._pod_addresses.get(namespace, {}).values()
