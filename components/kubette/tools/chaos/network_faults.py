"""Partitions and bad links, between machines or between pods."""

import collections
import contextlib
import os
import random
import socket
from collections.abc import Callable, Sequence

from kubette.machines import spec
from kubette.machines.isolation import network
from kubette.stdx import polling
from kubette.stdx.clock import SYSTEM_CLOCK
from kubette.tools import netns
from kubette.tools.chaos import (
    bridge_ports,
    frames,
    names,
    neighbour_caches,
    placement,
    pod_ports,
    port_filter,
    probes,
    proofs,
    request,
    sides,
    wire,
)
from kubette.tools.chaos.network_fault import NetworkFault, Place
from kubette.tools.chaos.placement import SWITCH, Plan
from kubette.tools.chaos.targets import Site

ARRIVAL_TIMEOUT_S = 2.0
PROOF_TIMEOUT_S = 30.0
BURST_PAUSE_S = 0.005
_COUNTED = ("loss", "reorder", "duplicate", "corrupt")

_Way = tuple[probes.End, probes.End]


class _Probed(NetworkFault):
    """A fault that takes frames at the ports of bridges too, and is verified with test packets."""

    def __init__(self, site: Site, request: request.Request) -> None:
        super().__init__(site, request)
        self._pod_ports = pod_ports.PodPorts(site)

    def aim(self) -> None:
        super().aim()
        self.ways = self.probed_ways()
        self.open_before = probes.open_ways(self.ways, ARRIVAL_TIMEOUT_S)
        self._awaited = ", ".join(self._paused_ends())
        if not self.open_before and not self.is_on_pods and not self._awaited:
            raise names.ChaosError("that traffic is already blocked")

    def _paused_ends(self) -> list[str]:
        """Return the paused machines, if every probed way has one at an end."""
        found = [self._paused & {sender.name, receiver.name} for sender, receiver in self.ways]
        return sorted(set[str]().union(*found)) if all(found) else []

    def _directions(self) -> tuple[sides.Direction, ...]:
        left = self.addresses(self.left, self.right)
        right = self.addresses(self.right, self.left)
        return sides.directions(left, right, self.request.one_way)

    def details(self, place: Place) -> object:
        return self._programs(place)

    def _programs(self, place: Place) -> port_filter.Programs:
        """Select the fault's frames at the ports of a place. This is called in its network namespace."""
        if place.name != SWITCH:
            return port_filter.between_pods(self._pod_ways(place))
        left, right = self._halves()
        halves = [(left, right)] if self.request.one_way else [(left, right), (right, left)]
        return port_filter.in_switch(halves, socket.if_nametoindex(network.BRIDGE))

    def _pod_ways(self, place: Place) -> list[tuple[list[int], list[int]]]:
        return self._pod_ports.ways(place.name, self._directions(), self.snapshot)

    def _mark_senders(self, place: Place) -> None:
        if place.name == SWITCH:
            self.tables.mark_senders(bridge_ports.of_machines().values())
        else:
            self.tables.mark_bridged([port for senders, _ in self._pod_ways(place) for port in senders])

    def _ports(self) -> dict[int, spec.Machine]:
        present = bridge_ports.of_machines()
        by_name = {network.port_name(machine): machine for machine in self.cluster.machines}
        return {index: by_name[name] for name, index in present.items() if name in by_name}

    def _halves(self) -> tuple[port_filter.Half, port_filter.Half]:
        left = self._present(self.left)
        right = self._present(self.right)
        ports = self._ports()
        left_ports = {index for index, machine in ports.items() if machine.name in left}
        one = port_filter.half_of(self.cluster, left_ports, left, right)
        if self.request.peers:
            right_ports = {index for index, machine in ports.items() if machine.name in right}
        else:
            right_ports = set(bridge_ports.of_machines().values()) - left_ports  # A new machine has its port first.
        if self.request.peers or names.GATEWAY in left:
            return one, port_filter.half_of(self.cluster, right_ports, right, left)
        return one, port_filter.rest_of_world(self.cluster, right_ports, left)

    def _write(self, is_strict: bool) -> None:
        super()._write(is_strict)
        if self.request.one_way and not self.is_on_pods:
            senders = [self.cluster.machine(name) for name in self.left.machines if name in self.nodes]
            for end in self._machine_ends(self._present(self.right)):
                neighbour_caches.confirm(end, senders)

    def forget(self, place: Place) -> None:
        # The filters go before the marks, because they would take a frame without a mark for the gateway's.
        if not os.path.exists(place.network):
            return
        with self.site.wiring:
            place.run(lambda: bridge_ports.remove_filters(self.memo["number"]))
            place.run(bridge_ports.resume_learning)

    def undo(self) -> str:
        said = super().undo()
        if not self.is_on_pods:
            for path in (self.site.switch(), *map(netns.of, self.site.powered().values())):
                neighbour_caches.flush(path)
        return said

    def ways_open_before(self) -> list[_Way]:
        return [way for way in self.ways if f"{way[0].name} to {way[1].name}" in self.open_before]

    def prove_by_count(self) -> str:
        """Prove a fault on packets that another fault, or a firewall, would have dropped later on their way."""
        if not self.is_on_pods:
            return f"the switch has the fault's rules, but no test packet can pass the pause of {self._awaited}"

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
        return dict.fromkeys(self.nodes if self.is_on_pods else [SWITCH], self._directions())

    def apply(self, place: Place, directions: Sequence[sides.Direction], devices: Sequence[str]) -> None:
        if place.name != SWITCH:
            self.tables.drop_of_pods(directions)
        self._mark_senders(place)
        programs = self._programs(place)
        with self.site.wiring:
            bridge_ports.drop(self.memo["number"], programs)
            if place.name == SWITCH:
                own = {port: network.hardware_address(each.mac_address) for port, each in self._ports().items()}
                bridge_ports.stop_learning(own)

    def hit(self) -> str:
        self.begin()
        if not self.open_before:
            return self.prove_by_count()
        if still := probes.open_ways(self.ways, probes.SILENCE_S):
            raise names.ChaosError(f"test packets still get from {still[0]}")
        if not self.is_on_pods and (still := probes.ways_open_to_frames(self.ways)):
            raise names.ChaosError(f"broadcasts still get from {still[0]}")
        return proofs.of_partition([(sender.name, receiver.name) for sender, receiver in self.ways_open_before()])


class Link(_Probed):
    """Packets take a detour through a wire in user space, which degrades them."""

    def __init__(self, site: Site, request: request.Request) -> None:
        super().__init__(site, request)
        self._wires: dict[Place, wire.Wire] = {}
        self._port_wires: dict[Place, bridge_ports.PortWire] = {}
        self._leaving: dict[str, tuple[placement.Packets, ...]] = {}
        self._counts: collections.Counter[str] = collections.Counter()

    def plan(self) -> Plan:
        directions = self.site.links[self.memo["number"]] = self._directions()
        if not self.is_on_pods:
            return {SWITCH: directions}
        all_pods = sides.union(*(node.pods for node in self.nodes.values()))
        self._leaving = {name: placement.leaving(directions, node, all_pods) for name, node in self.nodes.items()}
        return {name: placement.to_own_machine(directions, node, self.snapshot) for name, node in self.nodes.items()}

    def details(self, place: Place) -> object:
        return super().details(place), self._leaving.get(place.name)

    def apply(self, place: Place, directions: Sequence[sides.Direction], devices: Sequence[str]) -> None:
        if place.name != SWITCH:
            self._take_routed(place, directions, devices)
        self._mark_senders(place)
        programs = self._programs(place)
        if programs and place not in self._port_wires:
            made = bridge_ports.PortWire(self.memo["number"], self.request, random.Random(self.request.seed))
            made.start()
            self._port_wires[place] = made
        if place in self._port_wires:
            with self.site.wiring:
                self._port_wires[place].take(programs)

    def _take_routed(self, place: Place, directions: Sequence[sides.Direction], devices: Sequence[str]) -> None:
        number = self.memo["number"]
        if place not in self._wires:
            dice = random.Random(self.request.seed)
            made = wire.Wire(number, self.request, (), dice, is_routed=True, is_for_pods=True)
            made.start()
            self._wires[place] = made
        ports = wire.ports(devices)
        self._wires[place].take(directions, ports)
        self.tables.drop_entering(directions, ports, wire.MAC_PREFIX)
        with self.site.wiring:
            wire.redirect_marked(number)
        self.tables.mark_leaving(self._leaving[place.name], wire.mark_of(number))

    def clean_up(self) -> None:
        super().clean_up()
        with self.site.wiring:
            wire.stop_redirecting(self.memo["number"])
        wire.remove_cable(self.memo["number"])
        bridge_ports.remove_cables(self.memo["number"])

    def forget(self, place: Place) -> None:
        # The rules go first, so that a wire loses no packet while it delivers those that it holds.
        super().forget(place)
        with contextlib.suppress(OSError):
            place.run(self.tables.remove)
        for each in (self._wires.pop(place, None), self._port_wires.pop(place, None)):
            if each is not None:
                self._counts += each.stop()

    def lapse(self) -> str:
        wires: list[tuple[Place, wire.Carrier]] = [*self._wires.items(), *self._port_wires.items()]
        for place, each in wires:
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
        has_carried = bool(self._wires or self._port_wires)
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
