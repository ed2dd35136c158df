"""The nf_tables that network faults write into the switch and into machines. Call these in that network namespace.

In the switch, they only mark each frame with its port. In a machine, they match the pods' packets by sets of addresses.
Frames that a wire takes are dropped as they enter a device, in the netdev family, and routed packets in the inet
family. The rules use neither the bridge family, which WSL 2's kernel lacks, nor `fib`, which Docker Desktop's lacks.
"""

import contextlib
import errno
import socket
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence

from kubette.machines.gateway.egress import uplink
from kubette.stdx import ip_family, netlink, nftables_reading
from kubette.stdx import nftables as nft
from kubette.stdx.ip_family import Family
from kubette.tools.chaos import frames, names, placement, port_filter, sides

Directions = Sequence[sides.Direction]

DNS_PORT = 53
RULES = "rules"
_BEFORE_POLICIES = nft.FILTER - 10
AFTER_SOURCE_NAT = nft.SOURCE_NAT + 10
_BEFORE_SERVICES = nft.DESTINATION_NAT - 10
_WITH_TRACKING = "CONFIG_NF_TABLES_INET or CONFIG_NFT_CT"
DROP = nft.counter() + nft.verdict(nft.DROP)
_ACCEPT = nft.verdict(nft.ACCEPT)
_NAT_CONDITIONS = {
    placement.Nat.ANY: b"",
    placement.Nat.SOURCE: nft.is_masqueraded(),
    placement.Nat.DESTINATION: nft.led_elsewhere() + nft.differs(bytes(4)),
}


class Tables:
    """The tables of the fault with this number. Each call replaces a table at once. Raises OSError and ChaosError."""

    def __init__(self, number: int) -> None:
        self._name = f"kubette-chaos-{number}"
        self._name_of_marks = f"{self._name}-ports"

    def drop_entering(self, directions: Directions, devices: Sequence[str], spared_sender: bytes = b"") -> None:
        """Drop frames as they enter these devices, unless their sender's hardware address begins as given."""
        with self._table(nft.NETDEV, "CONFIG_NF_TABLES_NETDEV") as table:
            if spared_sender:
                table.rule(RULES, nft.frame_source(), nft.equals(spared_sender), _ACCEPT)
            for _, match in matches(table, directions, is_frame_of):
                table.rule(RULES, match, DROP)
            for device in devices:
                table.hooked_chain(f"from-{device}", nft.INGRESS, nft.FILTER, device=device)
                table.rule(f"from-{device}", nft.jump(RULES))

    def mark_senders(self, ports: Collection[int]) -> None:
        """Mark each frame that enters the switch with its port."""
        # This table comes first, because the relay to the outside takes a SYN with any mark for one of its own.
        with self._table(nft.INET, "CONFIG_NF_TABLES_INET") as table:
            table.hooked_chain("leaving", nft.POSTROUTING, AFTER_SOURCE_NAT)
            unmark = nft.mark() + nft.masked(port_filter.OTHER_MARKS) + nft.set_mark()
            table.rule("leaving", nft.leaves_by(uplink.DEVICE), unmark)
        self._mark_entering(dict.fromkeys(ports, b""))

    def mark_bridged(self, ports: Collection[int]) -> None:
        """Mark the frames from these pods with their ports, unless they go to the machine, which routes them."""
        with netlink.Netlink() as kernel:
            bridges = kernel.bridge_addresses()
        routers = {port: bridges[port] for port in ports if port in bridges}
        self._mark_entering({port: nft.frame_destination() + nft.differs(own) for port, own in routers.items()})

    def _mark_entering(self, conditions: Mapping[int, nft.Expression]) -> None:
        with self._table(nft.NETDEV, "CONFIG_NF_TABLES_NETDEV", self._name_of_marks) as table:
            for port, device in socket.if_nameindex():
                if port in conditions:
                    table.hooked_chain(device, nft.INGRESS, nft.FILTER, device=device)
                    table.rule(device, conditions[port], nft.number(port_filter.mark_of(port)), nft.set_mark())

    def drop_of_pods(self, directions: Directions, only_lookups: bool = False) -> None:
        """Drop pods' packets in a machine. At these hooks, a Service's address has been replaced by its endpoint's."""
        with self._table(nft.INET, _WITH_TRACKING) as table:
            for _, match in matches(table, directions, nft.is_of_family):
                for condition in _lookups() if only_lookups else [b""]:
                    table.rule(RULES, match, condition, DROP)
            for chain, hook in (("forward", nft.FORWARD), ("input", nft.INPUT), ("output", nft.OUTPUT)):
                table.hooked_chain(chain, hook, _BEFORE_POLICIES)
            # Connections that the machine opens to its own pods are spared, or the kubelet's probes would fail.
            for is_from_machine in _opened_by_machine(table):
                table.rule("output", is_from_machine, _ACCEPT)
                table.rule("input", is_from_machine, _ACCEPT)
            for chain in ("forward", "input", "output"):
                table.rule(chain, nft.jump(RULES))

    def mark_leaving(self, chosen: Sequence[placement.Packets], mark: int) -> None:
        """Mark packets as they leave a machine, after all NAT. Connection tracking still knows their true ends."""
        with self._table(nft.INET, _WITH_TRACKING) as table:
            # Connections that the machine opens are spared here, or the kubelet's probes would suffer.
            for is_from_machine in _opened_by_machine(table):
                table.rule(RULES, is_from_machine, _ACCEPT)
            # With br_netfilter, bridged frames come by here too. They are taken at their ports.
            table.rule(RULES, nft.mark(), nft.masked(port_filter.OF_PORT), nft.differs(bytes(4)), _ACCEPT)
            set_mark = nft.counter() + nft.number(mark) + nft.set_mark()
            for number, packets in enumerate(chosen):
                for match in _matches_of_connections(table, number, packets):
                    table.rule(RULES, match, b"" if packets.is_spared else set_mark, _ACCEPT)
            table.hooked_chain("leaving", nft.POSTROUTING, AFTER_SOURCE_NAT)
            table.rule("leaving", nft.jump(RULES))

    def divert_lookups(self, directions: Directions, servers: dict[Family, tuple[str, int]]) -> None:
        """Send pods' DNS queries to these servers, whichever server they were meant for."""
        with self._table(nft.INET, "CONFIG_NF_TABLES_INET or CONFIG_NFT_NAT") as table:
            table.hooked_chain("lookups", nft.PREROUTING, _BEFORE_SERVICES, "nat")
            for family, match in matches(table, directions, nft.is_of_family):
                for condition in _lookups() if family in servers else []:
                    table.rule("lookups", match, condition, nft.lead_to(*servers[family]))

    def dropped(self) -> int:
        """Return how many packets have been dropped since the tables were last written."""
        return sum(nftables_reading.read_packets(self._name, family) for family in (nft.NETDEV, nft.INET))

    def count_rules(self) -> int:
        return sum(nftables_reading.count_rules(name, family) for name, family in self._all())

    def _all(self) -> list[tuple[str, int]]:
        return [(self._name_of_marks, nft.NETDEV), (self._name, nft.NETDEV), (self._name, nft.INET)]

    def remove(self) -> None:
        for name, family in self._all():
            table = nft.Batch(name, family)
            table.delete_table()
            try:
                table.commit()
            except OSError as error:
                if error.errno not in nft.UNSUPPORTED:
                    raise

    @contextlib.contextmanager
    def _table(self, family: int, option: str, name: str = "") -> Iterator[nft.Batch]:
        table = nft.Batch(name or self._name, family)
        table.replace_table()
        table.chain(RULES)
        table.rule(RULES, nft.discovers_neighbours(), _ACCEPT)  # A pod must still find its machine.
        yield table
        try:
            table.commit()
        except OSError as error:
            if error.errno not in (errno.ENOENT, *nft.UNSUPPORTED):  # ENOENT is for an unknown expression.
                raise
            raise names.ChaosError(f"this kernel's packet filter lacks {option}: {error.strerror}") from error


def devices() -> list[str]:
    """Return the devices by which frames can come in."""
    return sorted(name for _, name in socket.if_nameindex() if name != "lo")


def own_addresses() -> sides.Ranges:
    """Return the addresses of the present network namespace."""
    with netlink.Netlink() as kernel:
        return sides.ranges(address for address in kernel.addresses() if address != ip_family.IPV6.loopback)


def tunnel_addresses() -> sides.Ranges:
    """Return the addresses from which the machine itself sends through the tunnels of a network plugin."""
    with netlink.Netlink() as kernel:
        return sides.ranges(kernel.addresses(kinds=("vxlan", "ipip", "wireguard")))


def _opened_by_machine(table: nft.Batch) -> Iterator[nft.Expression]:
    """Add the machine's addresses to the table, and yield what matches the connections that they open."""
    own = own_addresses()
    for family in ip_family.BOTH:
        table.address_ranges(f"own-{family.name}", sides.of_family(own, family), family)
        yield nft.is_of_family(family) + nft.client(family) + nft.is_in(f"own-{family.name}")


def _matches_of_connections(table: nft.Batch, number: int, packets: placement.Packets) -> Iterator[nft.Expression]:
    for family in ip_family.BOTH:
        clients = f"clients{number}-{family.name}"
        servers = f"servers{number}-{family.name}"
        table.address_ranges(clients, sides.of_family(packets.clients, family), family)
        table.address_ranges(servers, sides.of_family(packets.servers, family), family)
        is_between = nft.client(family) + nft.is_in(clients) + nft.server(family) + nft.is_in(servers)
        yield nft.is_of_family(family) + nft.is_reply(packets.is_reply) + _NAT_CONDITIONS[packets.nat] + is_between


def is_frame_of(family: Family) -> nft.Expression:
    return nft.frame_type() + nft.equals(frames.TYPES[family])


def _lookups() -> list[nft.Expression]:
    is_for_port = nft.destination_port() + nft.equals(DNS_PORT.to_bytes(2))
    return [nft.protocol() + nft.equals(nft.PROTOCOLS[name]) + is_for_port for name in ("UDP", "TCP")]


def matches(
    table: nft.Batch, directions: Directions, is_of_family: Callable[[Family], nft.Expression]
) -> Iterator[tuple[Family, nft.Expression]]:
    """Add the sets of each direction to the table, and yield what matches its packets of each family."""
    for family in ip_family.BOTH:
        for number, direction in enumerate(directions):
            sources = f"from{number}-{family.name}"
            destinations = f"to{number}-{family.name}"
            table.address_ranges(sources, sides.of_family(direction.sources, family), family)
            table.address_ranges(destinations, sides.of_family(direction.destinations, family), family)
            is_between = nft.source(family) + nft.is_in(sources) + nft.destination(family) + nft.is_in(destinations)
            yield family, is_of_family(family) + is_between
