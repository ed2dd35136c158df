"""Partitions and bad links.

Both are made in the switch, each by a table of its own: no machine can see them in its rules, or lose them by a reboot.
"""

import contextlib
import itertools
import random
import threading
from collections.abc import Callable
from typing import TypeVar

from kubette.component_base.cli.flags import format_duration
from kubette.stdx import ip_family
from kubette.stdx import nftables as nft
from kubette.stdx.clock import SYSTEM_CLOCK
from kubette.stdx.ip_family import Family
from kubette.tools.chaos import frames, names, probes, request, sides, targets, wire
from kubette.tools.chaos.fault import Fault

T = TypeVar("T")
PROBED_MAX = 4  # machines of each side
ARRIVAL_TIMEOUT_S = 2.0
PROOF_TIMEOUT_S = 30.0
BURST_PAUSE_S = 0.005
# a bridge's hooks have the same numbers
_ENTERING = nft.PREROUTING
_SENT_BY_SWITCH = nft.OUTPUT
_SAID = {
    "loss": "lost",
    "reorder": "overtaken",
    "duplicate": "doubled",
    "corrupt": "corrupted",
    "reset": "answered by resets",
}


def _is_among(table: nft.Batch, stem: str, ranges: sides.Ranges, family: Family) -> nft.Expression:
    name = f"{stem}-{family.name}"
    table.address_ranges(name, sides.of_family(ranges, family), family)
    return nft.is_in(name)


class NetworkFault(Fault):
    def aim(self) -> None:
        cluster = self.site.cluster
        gateway = self.site.call("Status")["gateway"]
        self.machines, self.peers = sides.resolve(cluster, self.request.machines, self.request.peers)
        routes = gateway.get("routes", {})
        self.gateway = sides.of_gateway(cluster)
        self.left = sides.addresses(cluster, routes, self.machines, self.peers)
        self.right = sides.addresses(cluster, routes, self.peers, self.machines)
        ends = {
            name: probes.End(name, targets.network_of(pid), cluster.machine(name).address)
            for name, pid in self.site.powered().items()
        }
        ends[names.GATEWAY] = probes.End(names.GATEWAY, self.site.switch(), cluster.switch_addresses[0])
        left = [ends[name] for name in self.machines if name in ends][:PROBED_MAX]
        right = [ends[name] for name in self.peers if name in ends][:PROBED_MAX]
        if not left or not right:
            raise names.ChaosError(f"{', '.join(self.peers if left else self.machines)} has no power")
        self.ways = list(itertools.product(left, right))
        self.ways += [] if self.request.one_way else [(receiver, sender) for sender, receiver in self.ways]
        self.open_before = probes.open_ways(self.ways, ARRIVAL_TIMEOUT_S)
        if not self.open_before:
            raise names.ChaosError("that traffic is already blocked")
        self.memo["number"] = random.getrandbits(24)  # in the names of its table and its cable

    def in_switch(self, work: Callable[[], T]) -> T:
        return targets.in_network(self.site.switch(), work)

    def _table(self) -> nft.Batch:
        return nft.Batch(f"kubette-chaos-{self.memo['number']}", nft.BRIDGE)

    def drop(
        self, directions: tuple[sides.Direction, ...], conditions: dict[int, nft.Expression], is_wired: bool = False
    ) -> None:
        """Drop the packets of these directions at each of the hooks, if that hook's condition holds too.

        A wire has already carried what the switch routes. So with `is_wired`, only the gateway's own output is dropped.
        """
        table = self._table()
        table.replace_table()
        for hook in conditions:
            table.hooked_chain(f"hook{hook}", hook, nft.FILTER)
            table.rule(f"hook{hook}", nft.discovers_neighbours(), nft.verdict(nft.ACCEPT))
        for family in ip_family.BOTH:
            is_of_family = nft.frame_type() + nft.equals(frames.TYPES[family])
            is_own = nft.source(family) + _is_among(table, "gateway", self.gateway, family)
            for number, direction in enumerate(directions):
                between = nft.source(family) + _is_among(table, f"from{number}", direction.sources, family)
                between += nft.destination(family) + _is_among(table, f"to{number}", direction.destinations, family)
                for hook, condition in conditions.items():
                    sender = is_own if is_wired and hook == _SENT_BY_SWITCH else b""
                    table.rule(f"hook{hook}", is_of_family, condition, sender, between, nft.verdict(nft.DROP))
        self.mark_time()
        try:
            self.in_switch(table.commit)
        except OSError as error:
            raise names.ChaosError(
                f"this kernel's packet filter does not work on bridges (CONFIG_NF_TABLES_BRIDGE): {error.strerror}"
            ) from error

    def undo(self) -> str:
        table = self._table()
        table.delete_table()
        self.in_switch(table.commit)
        return "the switch forwards all packets again"


class Partition(NetworkFault):
    """Packets vanish without a word, as when a cable is cut."""

    def hit(self) -> str:
        right = self.right if self.request.peers or names.GATEWAY in self.machines else sides.EVERYWHERE
        self.drop(sides.directions(self.left, right, self.request.one_way), {_ENTERING: b"", _SENT_BY_SWITCH: b""})
        if still := probes.open_ways(self.ways, probes.SILENCE_S):
            raise names.ChaosError(f"probes still get from {still[0]}")
        back = "" if self.request.one_way else ", nor back"
        return f"probes that arrived before do not get from {','.join(self.machines)} to {','.join(self.peers)}{back}"


class Link(NetworkFault):
    _wire: wire.Wire | None = None

    def hit(self) -> str:
        self._directions = sides.directions(self.left, self.right, self.request.one_way)
        self.site.links[self.memo["number"]] = self._directions
        if any(
            number != self.memo["number"] and sides.overlap(other, self._directions)
            for number, other in list(self.site.links.items())
        ):
            raise names.ChaosError("that link already has a fault; one command can combine several effects")
        sender, receiver = next(way for way in self.ways if f"{way[0].name} to {way[1].name}" in self.open_before)
        with contextlib.ExitStack() as stack:
            is_reset = (
                stack.enter_context(probes.connection(sender, receiver, PROOF_TIMEOUT_S))
                if self.request.reset
                else None
            )
            dice = random.Random(self.request.seed)
            self._wire = self.in_switch(
                lambda: wire.Wire(self.memo["number"], self.request, self._directions, dice, self.gateway)
            )
            self._forwarder = threading.Thread(target=self._wire.carry, args=(self.over,), daemon=True)
            self._forwarder.start()
            not_from_a_wire = nft.frame_source() + nft.differs(wire.MAC_PREFIX)
            self.drop(self._directions, {_ENTERING: not_from_a_wire, _SENT_BY_SWITCH: b""}, is_wired=True)
            return self._prove(probes.Datagrams(sender, receiver, stack), is_reset)

    def _prove(self, probe: probes.Datagrams, is_reset: Callable[[], bool] | None) -> str:
        """Probes are sent until each effect has shown at the far end."""
        link = self.request
        deadline = SYSTEM_CLOCK.monotonic() + PROOF_TIMEOUT_S
        slowest_s = link.delay + link.jitter + frames.OVERTAKEN_S + probes.SILENCE_S
        wanted = [name for name in request.EFFECTS if getattr(link, name)]
        rarest = min(getattr(link, name) for name in wanted if name in _SAID) if _SAID.keys() & wanted else 1.0
        was_reset = False
        while True:
            for _ in range(round(0.1 / rarest) + 1):
                probe.send(probes.BURST)
                was_reset = was_reset or bool(is_reset and is_reset())
                probes.listen([probe], BURST_PAUSE_S)
            probes.listen([probe], slowest_s)
            is_late = bool(probe.delays_s) and min(probe.delays_s) >= link.delay
            seen = probe.seen() | {"delay": is_late, "jitter": is_late, "reset": was_reset}
            if link.loss < 1 and not probe.arrived and not probe.corrupted:
                seen["loss"] = 0  # a wire that carries nothing proves nothing
            if not (lacking := [name for name in wanted if not seen[name]]):
                break
            if SYSTEM_CLOCK.monotonic() > deadline:
                raise names.ChaosError(f"none of {probe.sent} probes from {probe.way} showed --{lacking[0]}")
        said = [f"{seen[name]} were {_SAID[name]}" for name in wanted if name in _SAID and name != "reset"]
        said += (
            [f"the median took {format_duration(round(probe.median_delay_s, 3))}"] if link.delay or link.jitter else []
        )
        return f"of {probe.sent} probes from {probe.way} " + ", ".join(
            [*said, *(["one met a reset"] if link.reset else [])]
        )

    def undo(self) -> str:
        said = super().undo()
        self.site.links.pop(self.memo["number"], None)
        if self._wire is not None:
            self._forwarder.join()
            counts = self._wire.counts
            said = ", ".join(
                [
                    f"it carried {counts['packets']} packets",
                    *(f"{counts[name]} were {word}" for name, word in _SAID.items() if counts[name]),
                ]
            )
        self.in_switch(lambda: wire.remove_cable(self.memo["number"]))
        return said
