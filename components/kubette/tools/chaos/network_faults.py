"""Partitions and bad links, between machines or between pods."""

import collections
import contextlib
import random
from collections.abc import Callable, Sequence

from kubette.stdx import polling
from kubette.stdx.clock import SYSTEM_CLOCK
from kubette.tools.chaos import frames, names, placement, probes, proofs, request, sides, wire
from kubette.tools.chaos.network_fault import NetworkFault, Place
from kubette.tools.chaos.placement import SWITCH, Plan
from kubette.tools.chaos.targets import Site

ARRIVAL_TIMEOUT_S = 2.0
PROOF_TIMEOUT_S = 30.0
BURST_PAUSE_S = 0.005
_COUNTED = ("loss", "reorder", "duplicate", "corrupt")

_Way = tuple[probes.End, probes.End]


class _Probed(NetworkFault):
    """A fault that is verified with test packets."""

    def aim(self) -> None:
        super().aim()
        self.ways = self.probed_ways()
        self.open_before = probes.open_ways(self.ways, ARRIVAL_TIMEOUT_S)
        if not self.open_before and not self.is_on_pods:
            raise names.ChaosError("that traffic is already blocked")

    def ways_open_before(self) -> list[_Way]:
        return [way for way in self.ways if f"{way[0].name} to {way[1].name}" in self.open_before]

    def prove_by_count(self) -> str:
        """Prove a fault on packets that another fault, or a firewall, would have dropped later on their way."""

        def count_probes() -> int:
            probes.open_ways(self.ways, probes.SILENCE_S)
            return self.dropped()

        # The counters begin anew when the tables are rewritten.
        if not (count := polling.wait_for(count_probes, ARRIVAL_TIMEOUT_S)):
            raise names.ChaosError("that traffic is already blocked")
        way = f"from {self.left} to {self.right}"
        return f"something else already blocks the way {way}, but the fault took {count} packets"


class Partition(_Probed):
    """Drops packets silently, as when a cable is cut."""

    def plan(self) -> Plan:
        right = self.addresses(self.right, self.left)
        if not self.request.peers and names.GATEWAY not in self.machines:
            right = sides.EVERYWHERE  # The outside is cut off too.
        directions = sides.directions(self.addresses(self.left, self.right), right, self.request.one_way)
        return dict.fromkeys(self.nodes if self.is_on_pods else [SWITCH], directions)

    def apply(self, place: Place, directions: Sequence[sides.Direction], devices: Sequence[str]) -> None:
        if place.name == SWITCH:
            self.tables.drop_entering(directions, devices)
            self.tables.drop_leaving(directions)
        else:
            self.tables.drop_of_pods(directions)

    def hit(self) -> str:
        self.begin()
        if not self.open_before:
            return self.prove_by_count()
        if still := probes.open_ways(self.ways, probes.SILENCE_S):
            raise names.ChaosError(f"test packets still get from {still[0]}")
        return proofs.of_partition([(sender.name, receiver.name) for sender, receiver in self.ways_open_before()])


class Link(_Probed):
    """Packets take a detour through a wire in user space, which degrades them."""

    def __init__(self, site: Site, request: request.Request) -> None:
        super().__init__(site, request)
        self._wires: dict[Place, wire.Wire] = {}
        self._leaving: dict[str, tuple[placement.Packets, ...]] = {}
        self._counts: collections.Counter[str] = collections.Counter()

    def _directions(self) -> tuple[sides.Direction, ...]:
        left = self.addresses(self.left, self.right)
        right = self.addresses(self.right, self.left)
        return sides.directions(left, right, self.request.one_way)

    def plan(self) -> Plan:
        directions = self.site.links[self.memo["number"]] = self._directions()
        if not self.is_on_pods:
            return placement.wires_between_machines(directions, self.nodes, self.gateway)
        all_pods = sides.union(*(node.pods for node in self.nodes.values()))
        self._leaving = {name: placement.leaving(directions, node, all_pods) for name, node in self.nodes.items()}
        return {name: placement.to_own_machine(directions, node, self.snapshot) for name, node in self.nodes.items()}

    def details(self, place: Place) -> object:
        return self._leaving.get(place.name)

    def apply(self, place: Place, directions: Sequence[sides.Direction], devices: Sequence[str]) -> None:
        number = self.memo["number"]
        if place not in self._wires:
            dice = random.Random(self.request.seed)
            is_routed = place.name != SWITCH
            made = wire.Wire(number, self.request, (), dice, is_routed=is_routed, is_for_pods=self.is_on_pods)
            made.start()
            self._wires[place] = made
        ports = wire.ports(devices)
        self._wires[place].take(directions, ports)
        self.tables.drop_entering(directions, ports, wire.MAC_PREFIX)
        if self.is_on_pods:
            with self.site.wiring:
                wire.redirect_marked(number)
            self.tables.mark_leaving(self._leaving[place.name], wire.mark_of(number))

    def clean_up(self) -> None:
        super().clean_up()
        with self.site.wiring:
            wire.stop_redirecting(self.memo["number"])
        wire.remove_cable(self.memo["number"])

    def forget(self, place: Place) -> None:
        if place in self._wires:
            # The rules go first, so that the wire loses no packet while it delivers those that it holds.
            with contextlib.suppress(OSError):
                place.run(self.tables.remove)
            self._counts += self._wires.pop(place).stop()

    def lapse(self) -> str:
        for place, each in list(self._wires.items()):
            if not each.is_carrying():
                return f"it loses all packets on {place.name or 'the switch'}; see logs/chaos.log"
        return super().lapse()

    def hit(self) -> str:
        directions = self.site.links[self.memo["number"]] = self._directions()
        others = [other for number, other in list(self.site.links.items()) if number != self.memo["number"]]
        if any(sides.overlap(other, directions) for other in others):
            raise names.ChaosError("that link already has a fault; one command can combine several effects")
        if not self.open_before:
            self.begin()
            return self.prove_by_count()
        ways = self._one_way_each()
        with contextlib.ExitStack() as stack:
            is_reset = None
            if self.request.reset:
                is_reset = stack.enter_context(probes.connection(*ways[0], PROOF_TIMEOUT_S))
            self.begin()
            said = self._prove(ways, [probes.Datagrams(*way, stack) for way in ways])
            if is_reset is not None:
                said.append(_prove_reset(ways[0], is_reset))
        return "; ".join(said)

    def _one_way_each(self) -> list[_Way]:
        """Return an open way, and also the way back if the fault includes it."""
        ways = self.ways_open_before()
        sender, receiver = ways[0]
        return [way for way in ((sender, receiver), (receiver, sender)) if way in ways]

    def _prove(self, ways: Sequence[_Way], sent: Sequence[probes.Datagrams]) -> list[str]:
        """Send test packets until each effect has shown at the far end of each way."""
        link = self.request
        counted = [name for name in _COUNTED if getattr(link, name)]
        is_delayed = bool(link.delay or link.jitter)
        if not counted and not is_delayed:
            return []
        deadline = SYSTEM_CLOCK.monotonic() + PROOF_TIMEOUT_S
        slowest_s = link.delay + link.jitter + frames.OVERTAKEN_S + probes.SILENCE_S
        rarest = min((getattr(link, name) for name in counted), default=1.0)
        while lacking := [(probe, effect) for probe in sent if (effect := _unseen_effect(link, probe))]:
            if SYSTEM_CLOCK.monotonic() > deadline:
                probe, effect = lacking[0]
                raise names.ChaosError(f"none of {probe.sent} test packets from {probe.way} showed --{effect}")
            for _ in range(round(0.1 / rarest) + 1):
                for probe, _effect in lacking:
                    probe.send(probes.BURST)
                probes.listen(sent, BURST_PAUSE_S)
            probes.listen(sent, slowest_s)
        said = []
        for (sender, receiver), probe in zip(ways, sent, strict=True):
            counts = {name: probe.seen()[name] for name in counted}
            median_s = probe.median_delay_s if is_delayed else None
            said.append(proofs.of_link((sender.name, receiver.name), probe.sent, counts, median_s))
        return said

    def undo(self) -> str:
        has_carried = bool(self._wires)
        try:
            said = super().undo()
        finally:
            self.site.links.pop(self.memo["number"], None)
        if not has_carried:
            return said
        words = proofs.EFFECT_WORDS
        effects = [f"{self._counts[name]} were {word}" for name, word in words.items() if self._counts[name]]
        return ", ".join([f"it carried {self._counts['packets']} packets", *effects])


def _unseen_effect(link: request.Request, probe: probes.Datagrams) -> str:
    """Return an effect of the link that the test packets have not shown yet, or an empty string."""
    is_late = bool(probe.delays_s) and min(probe.delays_s) >= link.delay
    seen = probe.seen() | {"delay": is_late, "jitter": is_late}
    if link.loss < 1 and not probe.arrived and not probe.corrupted:
        seen["loss"] = 0  # A wire that carries nothing proves nothing.
    return next((name for name in seen if getattr(link, name) and not seen[name]), "")


def _prove_reset(way: _Way, is_reset: Callable[[], bool]) -> str:
    connection = f"a test connection from {proofs.spoken(way[0].name)} to {proofs.spoken(way[1].name)}"
    if not polling.wait_for(is_reset, PROOF_TIMEOUT_S, BURST_PAUSE_S):
        raise names.ChaosError(f"{connection} was not reset within {PROOF_TIMEOUT_S:.0f} s")
    return f"{connection} was reset"
