"""Pure: the records of the cluster's zones, as CoreDNS's kubernetes plugin gives them.

It follows the Kubernetes DNS specification 1.1.0, and CoreDNS where the specification is silent. A name
is first turned into its targets (addresses with ports, or an alias), and these into records of the type
that was asked for. A name without targets can still exist, such as `default.svc.cluster.local`.
"""

from collections.abc import Iterable
from dataclasses import dataclass, field, replace

from kubette.apimachinery import k8s
from kubette.cluster_dns import names
from kubette.cluster_dns.directory import Directory, Endpoint, Key, Port, Service

SCHEMA_VERSION = "1.1.0"
SCHEMA_VERSION_TTL_S = 28800
ALIASES_MAX = 10

Data = str | tuple[int, int, int, str]


@dataclass(frozen=True, slots=True)
class Record:
    """A DNS record. Its data is an address, a name or a text, or for SRV the priority, weight, port and target."""

    name: str
    type: str
    data: Data
    ttl_s: int | None = None  # None means the plugin's TTL.


@dataclass(slots=True)
class Answer:
    """Whether a name exists, its records of the type that was asked for, and the additional records."""

    exists: bool
    records: list[Record] = field(default_factory=list)
    additional: list[Record] = field(default_factory=list)


MISSING = Answer(False)


@dataclass(frozen=True, slots=True)
class Options:
    """The plugin's settings. The defaults are those of kubeadm's Corefile."""

    other_zones: tuple[str, ...] = names.REVERSE_ZONES
    fallthrough: tuple[str, ...] = names.REVERSE_ZONES
    pods_verified: bool = False
    endpoint_pod_names: bool = False
    ignore_empty_service: bool = False
    exposed_namespaces: frozenset[str] = frozenset()  # An empty set exposes all namespaces.


@dataclass(frozen=True, slots=True)
class _Target:
    """One address and port behind a name, or an alias. `host` is the name that an SRV record gives for it."""

    host: str
    address: str = ""
    port: int | None = None
    alias: str = ""


@dataclass(frozen=True, slots=True)
class _Selection:
    """The endpoint, port and protocol that the labels before a Service's name select. An empty field matches all."""

    endpoint: str = ""
    port: str = ""
    protocol: str = ""

    def matches(self, port: Port) -> bool:
        return self.port in ("", port.name) and self.protocol in ("", port.protocol)


class Zone:
    """Answers for the cluster's domain, and for the other zones of the plugin."""

    def __init__(self, domain: str, pods_insecure: bool, options: Options) -> None:
        self.domain = domain
        self.pods_insecure = pods_insecure
        self.options = options
        self.directory = Directory()
        self.namespaces: set[str] = set()
        self.own_addresses: list[str] = []
        self.serial = 1  # of the SOA record

    def set_service(self, service: k8s.Service) -> None:
        self.directory.set_service(service)

    def remove_service(self, service: k8s.Service) -> None:
        self.directory.remove_service(service)

    def set_slice(self, each: k8s.EndpointSlice) -> None:
        self.directory.set_slice(each)

    def remove_slice(self, each: k8s.EndpointSlice) -> None:
        self.directory.remove_slice(each)

    def set_namespace(self, namespace: k8s.Namespace) -> None:
        self.namespaces.add(namespace["metadata"]["name"])

    def remove_namespace(self, namespace: k8s.Namespace) -> None:
        self.namespaces.discard(namespace["metadata"]["name"])

    def origin(self, name: str) -> str | None:
        """Return the plugin's zone that contains the name."""
        return names.closest_zone(name, (self.domain, *self.options.other_zones))

    def covers(self, name: str) -> bool:
        """Return whether the name is in the cluster's domain."""
        return names.is_within(name, self.domain)

    def falls_through(self, name: str) -> bool:
        """Return whether the next plugin is asked if the name does not exist here."""
        return names.closest_zone(name, self.options.fallthrough) is not None

    def lookup(self, name: str, kind: str) -> Answer:
        """Return the records of a name. An alias is followed as long as it stays in the name's zone."""
        origin = self.origin(name)
        if origin is None:
            return MISSING
        if kind == "SOA":
            return Answer(True, [Record(name, "SOA", name)] if name == origin else [])
        if kind == "NS" and name == origin:
            return self._name_servers(origin)
        if kind == "TXT" and name == f"dns-version.{origin}":
            return Answer(True, [Record(name, "TXT", SCHEMA_VERSION, SCHEMA_VERSION_TTL_S)])
        if kind == "PTR" and (address := names.address_of(name)):
            records = [Record(name, "PTR", host) for host in self.reverse(address)]
            return Answer(bool(records), records)
        if kind not in ("TXT", "PTR") and name == f"ns.dns.{origin}":
            return Answer(True, addresses(name, [server.address for server in self._servers(origin)], kind))
        targets = self._targets(name, origin)
        if targets is None or (kind == "TXT" and not targets):
            return MISSING
        if kind == "SRV":
            return _service_records(name, [target for target in targets if not target.alias])
        if kind == "CNAME":
            return Answer(True, [Record(name, "CNAME", target.alias) for target in targets if target.alias])
        return Answer(True, self._address_records(name, kind, origin) if kind in ("A", "AAAA") else [])

    def reverse(self, address: str) -> list[str]:
        """Return the names of an address: its Service's, or else one for each Service of which it is an endpoint."""
        service = self.directory.service_by_address.get(address)
        if service is not None and self._is_configured(service.namespace):
            return [_service_name(service, self.domain)]
        hosts = []
        for endpoint in self.directory.endpoints_at(address):
            host = f"{self._label(endpoint)}.{_service_name(endpoint.service, self.domain)}"
            if self._is_configured(endpoint.service.namespace):
                hosts.append(host)
        return list(dict.fromkeys(hosts))

    def _address_records(self, name: str, kind: str, origin: str) -> list[Record]:
        """Return a name's aliases and addresses, or no records if the aliases end in the zone without an address."""
        aliases: list[Record] = []
        while len(aliases) <= ALIASES_MAX:
            targets = self._targets(name, origin) or []
            if not targets or not targets[0].alias:
                found = addresses(name, [target.address for target in targets], kind)
                return [*aliases, *found] if found else []
            alias = names.normalize(targets[0].alias)
            if names.is_within(alias, name):
                return []
            aliases.append(Record(name, "CNAME", targets[0].alias))
            if not names.is_within(alias, origin):
                return aliases
            name = alias
        return []

    def _targets(self, name: str, origin: str) -> list[_Target] | None:
        """Return the targets of a name, or None if the name does not exist."""
        if name in (origin, f"svc.{origin}", f"pod.{origin}"):
            return []
        *labels, kind = name.removesuffix(origin).rstrip(".").split(".")
        if kind not in ("svc", "pod") or len(labels) > 4 or names.is_reverse(name):
            return None
        namespace = labels.pop()
        if namespace not in self.namespaces or not self._is_configured(namespace):
            return None
        if kind == "pod" and not (self.pods_insecure or self.options.pods_verified):
            return None
        if not labels:
            return []
        key = Key(namespace, labels.pop())
        if kind == "pod":
            return self._pod_targets(key, origin) or None
        return self._service_targets(key, _selection(labels), origin) or None

    def _is_configured(self, namespace: str) -> bool:
        return not self.options.exposed_namespaces or namespace in self.options.exposed_namespaces

    def _pod_targets(self, key: Key, origin: str) -> list[_Target]:
        """Return the target for a pod name, which contains the address, as in `10-244-1-2.default.pod`."""
        is_ipv4 = key.name.count("-") == 3 and "--" not in key.name
        address = names.canonical_address(key.name.replace("-", "." if is_ipv4 else ":"))
        if address is None:
            return []
        if self.options.pods_verified and not self.directory.has_pod(key.namespace, address):
            return []
        return [_Target(f"{key.name}.{key.namespace}.pod.{origin}", address, port=0)]

    def _service_targets(self, key: Key, selection: _Selection, origin: str) -> list[_Target]:
        service = self.directory.services.get(key)
        host = _service_name(key, origin)
        if service is None:
            return []
        if service.external_name:
            is_name = names.canonical_address(service.external_name) is None
            is_alias = is_name and selection == _Selection()
            return [_Target(host, alias=service.external_name.rstrip("."))] if is_alias else []
        if service.is_headless or selection.endpoint:
            return self._endpoint_targets(key, selection, host)
        if self.options.ignore_empty_service and not self.directory.endpoints_of(key):
            return []
        return _cluster_ip_targets(service, selection, host)

    def _endpoint_targets(self, key: Key, selection: _Selection, service_host: str) -> list[_Target]:
        targets = []
        for endpoint in self.directory.endpoints_of(key):
            label = self._label(endpoint)
            if selection.endpoint not in ("", label.lower()):
                continue
            ports = filter(selection.matches, endpoint.ports)
            targets += [_Target(f"{label}.{service_host}", endpoint.address, port.number) for port in ports]
        return targets

    def _label(self, endpoint: Endpoint) -> str:
        """Return the first label of an endpoint's own name."""
        if endpoint.hostname:
            return endpoint.hostname
        if self.options.endpoint_pod_names and endpoint.pod_name:
            return endpoint.pod_name
        label = endpoint.address.replace(".", "-").replace(":", "-")
        return f"{label}0" if label.endswith("-") else label

    def _servers(self, origin: str) -> list[_Target]:
        """Return how clients reach this server: by the Services that select it, or else by its own addresses."""
        servers = []
        for address in self.own_addresses:
            for endpoint in self.directory.endpoints_at(address):
                servers += self._service_targets(endpoint.service, _Selection(), origin)
        reachable = [replace(server, port=None) for server in servers if server.address]
        return list(dict.fromkeys(reachable)) or [
            _Target(f"ns.dns.{origin}", address) for address in self.own_addresses
        ]

    def _name_servers(self, origin: str) -> Answer:
        servers = self._servers(origin)
        records = [Record(origin, "NS", server.host) for server in servers]
        return Answer(True, list(dict.fromkeys(records)), [_glue(server) for server in servers])


def _selection(labels: list[str]) -> _Selection:
    match labels:
        case [endpoint]:
            return _Selection(endpoint=endpoint)
        case [port, protocol]:
            return _Selection(port=port.removeprefix("_"), protocol=protocol.removeprefix("_"))
    return _Selection()


def _service_name(key: Key, origin: str) -> str:
    return f"{key.name}.{key.namespace}.svc.{origin}"


def _cluster_ip_targets(service: Service, selection: _Selection, host: str) -> list[_Target]:
    targets = []
    for port in filter(selection.matches, service.ports):
        targets += [_Target(host, address, port.number) for address in service.cluster_ips]
    return targets


def _service_records(name: str, targets: list[_Target]) -> Answer:
    """Build the SRV records. The targets share a weight of 100, even those that turn out to be duplicates."""
    weight = max(100 // max(len(targets), 1), 1)
    records = []
    additional = []
    for target in targets:
        if target.port is not None:
            records.append(Record(name, "SRV", (0, weight, target.port, target.host)))
            additional.append(_glue(target))
    return Answer(True, list(dict.fromkeys(records)), list(dict.fromkeys(additional)))


def _glue(target: _Target) -> Record:
    return Record(target.host, _family(target.address), target.address)


def _family(address: str) -> str:
    return "AAAA" if ":" in address else "A"


def addresses(name: str, addresses: Iterable[str], kind: str) -> list[Record]:
    """Return the A or AAAA records among some addresses, each once."""
    return [Record(name, kind, address) for address in dict.fromkeys(addresses) if _family(address) == kind]
