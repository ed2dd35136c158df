"""The nftables back-end: Services as rules of the kernel's packet filter, written by netlink, so that no program is
needed (upstream: pkg/proxy/nftables).

A packet's destination is looked up in a map, however many Services there are. The decisions are those of the iptables
back-end (`rules.py`), in upstream's table and with chains named like its own. Rules are replaced as a whole, in one
transaction where they fit into one; the sets that remember clients for session affinity stay.
"""

import asyncio
import hashlib
import ipaddress
from collections.abc import Sequence

from kubette.kube_proxy import localhost_node_ports
from kubette.kube_proxy.change_tracker import Endpoint, ServicePort
from kubette.kube_proxy.udp_flows import UdpFlows
from kubette.program_options.kube_proxy.node_port_addresses import EVERY
from kubette.stdx import local_matches, nftables
from kubette.stdx.ip_family import IPV4, Family

TABLE = "kube-proxy"
MASQUERADE_MARK = 0x4000
_FIREWALL = nftables.DESTINATION_NAT - 10  # sees the load balancer's address, not yet the pod's
_MAPS = ("service-ips", "service-nodeports", "no-endpoint-services", "no-endpoint-nodeports", "firewall-ips")


class Nftables:
    """The nftables backend. It remembers the chains and sets that it has created, so that it can update them."""

    def __init__(
        self, cluster_cidr: str, masquerade_all: bool, family: Family = IPV4, serves_localhost: bool = True
    ) -> None:
        self._family = family
        self._serves_localhost = serves_localhost and family == IPV4  # IPv6 cannot route from its loopback address.
        self._cluster_cidr = cluster_cidr
        self._masquerade_all = masquerade_all
        self._written: tuple[Sequence[ServicePort], tuple[str, ...]] | None = None
        self._made: _Rules | None = None
        self._flows = UdpFlows(family)

    async def prepare(self) -> None:
        if self._serves_localhost:
            localhost_node_ports.allow()

    def forget_written(self) -> None:
        self._written = None

    async def apply(
        self, ports: Sequence[ServicePort], pod_network: str = "", node_port_ips: tuple[str, ...] = EVERY
    ) -> None:
        """Write the rules for these ports, if they have changed. Raises OSError, and the caller tries again."""
        if (ports, node_port_ips) != self._written:
            await asyncio.to_thread(self._write, ports, node_port_ips)
            self._written = (list(ports), node_port_ips)
        await asyncio.to_thread(self._flows.forget_stale, ports)

    def _write(self, ports: Sequence[ServicePort], node_port_ips: tuple[str, ...]) -> None:
        rules = _Rules(self._cluster_cidr, self._masquerade_all, self._made, self._family)
        before = self._made
        self._made = None  # If this write fails, the next attempt starts from scratch.
        rules.write(ports, node_port_ips, self._serves_localhost)
        if before is not None:
            for chain in before.chains - rules.chains:
                rules.batch.delete_chain(chain)
            for name in before.affinities - rules.affinities:
                rules.batch.delete_set(name)
        rules.batch.commit_in_parts()
        self._made = rules

    async def cleanup(self) -> None:
        batch = nftables.Batch(TABLE, self._family.number)
        batch.delete_table()
        await asyncio.to_thread(batch.commit)


class _Rules:
    """Builds one complete set of rules, which replaces the previous one."""

    def __init__(self, cluster_cidr: str, masquerade_all: bool, before: "_Rules | None", family: Family) -> None:
        self._family = family
        self._source = nftables.source(family)
        self._pods = _network(cluster_cidr)
        self._masquerade_all = masquerade_all
        self._before = before
        self._has_fib: bool = local_matches.has_fib(family) if before is None else before._has_fib  # noqa: SLF001
        self.batch = nftables.Batch(TABLE, self._family.number)
        self.chains: set[str] = set()
        self.affinities: set[str] = set()
        self._jumps: dict[str, dict[bytes, str]] = {name: {} for name in _MAPS}

    def write(self, ports: Sequence[ServicePort], node_port_ips: tuple[str, ...], serves_localhost: bool) -> None:
        if self._before is None:
            self.batch.replace_table()
            for name in _MAPS:
                key = nftables.PORT if name.endswith("nodeports") else nftables.service_kind(self._family)
                self.batch.verdict_map(name, key)
        else:
            self.batch.empty(_MAPS)
        for chain, verdict in (
            ("reject-chain", nftables.refuse(self._family)),
            ("drop-chain", nftables.verdict(nftables.DROP)),
        ):
            self._chain(chain, verdict)
        for port in ports:
            self._service(port)
            self._nowhere_to_go(port)
        for name, jumps in self._jumps.items():
            self.batch.add_jumps(name, jumps.items())
        self._hooks(self._to_node_ports(node_port_ips, serves_localhost))

    def _chain(self, name: str, *rules: bytes) -> str:
        """Create a chain with these rules, unless this pass has already created it."""
        if name not in self.chains:
            self.chains.add(name)
            self.batch.chain(name)
            for rule in rules:
                self.batch.rule(name, rule)
        return name

    def _service(self, port: ServicePort) -> None:
        if port.endpoints:
            masquerade = []
            if self._masquerade_all:
                masquerade = [nftables.add_mark(MASQUERADE_MARK)]
            elif self._pods:
                # If the client is not a pod, the responses must come back through this machine.
                masquerade = [self._source + nftables.outside(*self._pods) + nftables.add_mark(MASQUERADE_MARK)]
            endpoints = self._balance(port, "local" if port.internal_local else "endpoints", port.endpoints)
            self._lead(
                port, port.cluster_ip, self._chain(_name("service", port), *masquerade, nftables.jump(endpoints))
            )
        addresses = (*port.external_ips, *port.load_balancer_ips)
        if (port.node_port or addresses) and (port.external_endpoints or port.cluster_endpoints):
            chain = self._external(port)
            for address in addresses:
                self._lead(port, address, chain)
            if port.node_port:
                self._jumps["service-nodeports"][nftables.port_key(port.protocol.upper(), port.node_port)] = chain
        if port.source_ranges and port.load_balancer_ips:
            passing = [
                self._source + nftables.between(*found) + nftables.verdict(nftables.RETURN)
                for r in port.source_ranges
                if (found := _network(r))
            ]
            firewall = self._chain(_name("firewall", port), *passing, nftables.verdict(nftables.DROP))
            for address in port.load_balancer_ips:
                self._jumps["firewall-ips"][nftables.service_key(address, port.protocol.upper(), port.port)] = firewall

    def _lead(self, port: ServicePort, address: str, chain: str) -> None:
        self._jumps["service-ips"][nftables.service_key(address, port.protocol.upper(), port.port)] = chain

    def _external(self, port: ServicePort) -> str:
        everywhere = self._balance(port, "endpoints", port.cluster_endpoints) if port.cluster_endpoints else ""
        if not port.external_local:
            return self._chain(_name("external", port), nftables.add_mark(MASQUERADE_MARK), nftables.jump(everywhere))
        # Pods and the machine itself may use any endpoint. Other clients get local endpoints, and keep their source
        # address.
        rules = []
        if everywhere and self._pods:
            rules.append(self._source + nftables.between(*self._pods) + nftables.jump(everywhere))
        for from_here in local_matches.from_here(self._family, self._has_fib) if everywhere else ():
            rules.append(from_here + nftables.add_mark(MASQUERADE_MARK) + nftables.jump(everywhere))
        if port.external_endpoints:
            rules.append(nftables.jump(self._balance(port, "local", port.external_endpoints)))
        return self._chain(_name("external", port), *rules)

    def _balance(self, port: ServicePort, kind: str, endpoints: Sequence[Endpoint]) -> str:
        """Add a chain that spreads connections evenly. The n-th of N rules takes one in N - n."""
        name = _name(kind, port)
        if name in self.chains:
            return name
        chains = [self._endpoint(port, endpoint) for endpoint in endpoints]
        held = [
            self._source + nftables.is_in(f"affinity-{chain}") + nftables.jump(chain)
            for chain in chains
            if port.affinity_s
        ]
        count = len(chains)
        spread = [
            (nftables.chance(count - index) if index < count - 1 else b"") + nftables.jump(chain)
            for index, chain in enumerate(chains)
        ]
        return self._chain(name, *held, *spread)

    def _endpoint(self, port: ServicePort, endpoint: Endpoint) -> str:
        name = _name("endpoint", port, f"__{endpoint.address.replace(':', '.')}/{endpoint.port}")
        if name in self.chains:
            return name
        # A pod that reaches itself through its Service must not see its own address as the source.
        rules = [nftables.source_is(endpoint.address) + nftables.add_mark(MASQUERADE_MARK)]
        if port.affinity_s:
            affinity = f"affinity-{name}"
            if self._before is None or affinity not in self._before.affinities:
                self.batch.addresses_for(affinity, port.affinity_s)
            self.affinities.add(affinity)
            rules.append(self._source + nftables.remember_in(affinity))
        protocol = nftables.protocol() + nftables.equals(nftables.PROTOCOLS[port.protocol.upper()])
        return self._chain(name, *rules, protocol + nftables.lead_to(endpoint.address, endpoint.port))

    def _nowhere_to_go(self, port: ServicePort) -> None:
        """Reject the traffic to a port that has no endpoints.

        If only local endpoints count and this node has none, drop the traffic silently, as other nodes would respond.
        """
        verdict = "drop-chain" if port.cluster_endpoints or port.local_endpoints else "reject-chain"
        addresses = [] if port.endpoints else [port.cluster_ip]
        if not port.external_endpoints:
            addresses += [*port.external_ips, *port.load_balancer_ips]
            if port.node_port:
                self._jumps["no-endpoint-nodeports"][nftables.port_key(port.protocol.upper(), port.node_port)] = verdict
        for address in addresses:
            self._jumps["no-endpoint-services"][nftables.service_key(address, port.protocol.upper(), port.port)] = (
                verdict
            )

    def _to_node_ports(self, node_port_ips: tuple[str, ...], serves_localhost: bool) -> list[bytes]:
        """Return the matches for the addresses on which node ports respond."""
        if node_port_ips == EVERY:
            to_here = local_matches.to_here(self._family, self._has_fib)
        else:
            to_here = [nftables.destination_is(address) for address in node_port_ips]
        if serves_localhost:
            return to_here
        loopback = _bounds("127.0.0.0/8" if self._family == IPV4 else "::1/128")
        return [match + nftables.destination(self._family) + nftables.outside(*loopback) for match in to_here]

    def _hooks(self, to_here: list[bytes]) -> None:
        self._chain(
            "services",
            nftables.service(self._family) + nftables.look_up_verdict("service-ips"),
            *(
                match + nftables.protocol_and_port() + nftables.look_up_verdict("service-nodeports")
                for match in to_here
            ),
        )
        is_new = nftables.is_new()
        self._chain(
            "endpoints-check",
            is_new + nftables.service(self._family) + nftables.look_up_verdict("no-endpoint-services"),
            *(
                is_new + match + nftables.protocol_and_port() + nftables.look_up_verdict("no-endpoint-nodeports")
                for match in to_here
            ),
        )
        self._chain("localnet-check")
        if self._family == IPV4:
            self.batch.rule("localnet-check", nftables.intrudes_on_loopback(), nftables.verdict(nftables.DROP))
        self._chain(
            "firewall-check", is_new + nftables.service(self._family) + nftables.look_up_verdict("firewall-ips")
        )
        for name, hook, priority, kind, chains in (
            ("filter-prerouting", nftables.PREROUTING, _FIREWALL, "filter", ["firewall-check"]),
            ("filter-output-pre-dnat", nftables.OUTPUT, _FIREWALL, "filter", ["firewall-check"]),
            ("nat-prerouting", nftables.PREROUTING, nftables.DESTINATION_NAT, "nat", ["services"]),
            ("nat-output", nftables.OUTPUT, nftables.DESTINATION_NAT, "nat", ["services"]),
            ("filter-input", nftables.INPUT, nftables.FILTER, "filter", ["endpoints-check", "localnet-check"]),
            ("filter-forward", nftables.FORWARD, nftables.FILTER, "filter", ["endpoints-check"]),
            ("filter-output", nftables.OUTPUT, nftables.FILTER, "filter", ["endpoints-check"]),
            ("nat-postrouting", nftables.POSTROUTING, nftables.SOURCE_NAT, "nat", []),
        ):
            if self._before is None:
                self.batch.hooked_chain(name, hook, priority, kind)
            for chain in chains:
                self.batch.rule(name, nftables.jump(chain))
        marked = nftables.mark() + nftables.masked(MASQUERADE_MARK) + nftables.differs(bytes(4))
        unmark = nftables.mark() + nftables.masked(0xFFFFFFFF, MASQUERADE_MARK) + nftables.set_mark()
        self.batch.rule("nat-postrouting", marked, unmark, nftables.masquerade())


def _name(kind: str, port: ServicePort, more: str = "") -> str:
    """Return a name like upstream's `service-ULMVA6XW-default/web/tcp/http`. The hash keeps truncated names unique."""
    text = f"{port.namespace}/{port.name}/{port.protocol}/{port.port_name}{more}"
    return f"{kind}-{hashlib.sha256(text.encode()).hexdigest()[:8].upper()}-{text}"[:110]


def _network(cidr: str) -> tuple[bytes, bytes] | None:
    return _bounds(cidr) if cidr else None


def _bounds(cidr: str) -> tuple[bytes, bytes]:
    """Return the first and the last address of a network."""
    network = ipaddress.ip_network(cidr, strict=False)
    return (network.network_address.packed, network.broadcast_address.packed)
