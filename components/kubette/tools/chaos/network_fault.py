"""What all faults of the network share: their two sides, and rules that follow the cluster while the fault lasts.

Machines reboot, and pods come and go. So a thread works out the addresses again after every change, and rewrites the
tables where they differ. A fault between machines is made in the switch, where no machine can see it in its rules.
"""

import abc
import contextlib
import functools
import itertools
import os
import random
import select
import socket
import threading
from collections.abc import Callable, Sequence
from typing import NamedTuple, TypeVar

from kubette.apimachinery import meta
from kubette.cluster.errors import ClusterError
from kubette.machines import errors
from kubette.stdx import netlink_messages
from kubette.tools import netns
from kubette.tools.chaos import aiming, names, packet_filter, placement, pod_groups, pod_ports, probes, sides
from kubette.tools.chaos.fault import Fault
from kubette.tools.chaos.placement import SWITCH, Plan
from kubette.tools.chaos.pod_groups import Choice, Snapshot
from kubette.tools.chaos.request import Request
from kubette.tools.chaos.targets import Site

T = TypeVar("T")
PROBED_MAX = 4  # machines or pods of each side
LOOK_S = 0.5
_LINK_EVENTS = 1  # RTMGRP_LINK
# A machine may be booting, or losing its power.
_PASSING = (ClusterError, errors.ControlError, names.ChaosError, OSError)


class Side(NamedTuple):
    """A side has either machines or pods. One that has neither is the rest of the world."""

    machines: tuple[str, ...] = ()
    choices: tuple[Choice, ...] = ()

    def __str__(self) -> str:
        return ",".join([*self.machines, *(str(choice.group) for choice in self.choices)]) or "the rest"


class Place(NamedTuple):
    """The switch or a machine, with the path of its network namespace. A machine that reboots is another place."""

    name: str
    network: str

    def run(self, work: Callable[[], T]) -> T:
        return netns.inside(self.network, work)


class NetworkFault(Fault):
    """The base of network faults.

    `plan` selects the packets for each place, and `apply` decides what happens to them.
    """

    def __init__(self, site: Site, request: Request) -> None:
        super().__init__(site, request)
        self.left = self.right = Side()
        self.nodes: dict[str, placement.Node] = {}
        self.written: dict[Place, object] = {}
        self._paused: set[str] = set()
        self._pod_addresses: dict[str, sides.Ranges] = {}
        self._routes: dict[str, str] = {}
        self._networks: dict[str, str] = {}
        self._snapshot: Callable[[], Snapshot] = Snapshot
        self._writing = threading.Lock()
        self._failures: dict[str, str] = {}  # Why the rules could not be written, by the name of the place.
        self._wake: socket.socket | None = None
        self._follower: threading.Thread | None = None

    @abc.abstractmethod
    def plan(self) -> Plan: ...

    @abc.abstractmethod
    def apply(self, place: Place, directions: Sequence[sides.Direction], devices: Sequence[str]) -> None:
        """Write the fault's rules in one place. This is called in the place's network namespace."""

    def details(self, place: Place) -> object:
        """Return what else `apply` depends on, so that it is called again after a change."""
        return None

    def forget(self, place: Place) -> None:
        """Release what the fault holds in a place that it leaves."""

    @property
    def is_on_pods(self) -> bool:
        return any(map(pod_groups.is_group, (*self.request.machines, *self.request.peers)))

    @property
    def snapshot(self) -> Snapshot:
        return self._snapshot()

    @property
    def tables(self) -> packet_filter.Tables:
        return packet_filter.Tables(self.memo["number"])

    def aim(self) -> None:
        self.memo["number"] = random.getrandbits(24)  # It is in the names of the fault's tables and devices.
        self.cluster = self.site.cluster
        self.gateway = sides.of_gateway(self.cluster)
        self._networks[SWITCH] = self.site.switch()
        self._look_at_machines()
        if not self.is_on_pods:
            self.machines, self.peers = sides.resolve(self.cluster, self.request.machines, self.request.peers)
            self.left = Side(self.machines)
            self.right = Side(self.peers)
            return
        self.cluster.refuse_if_copy("disturb the traffic of pods")
        from kubette.tools.chaos.pod_watch import PodWatch  # It imports aiohttp, which other faults do without.

        self.left = self._side(self.request.machines)
        self.right = self._side(self.request.peers)
        self.component = str(self.left)
        watch = PodWatch(self.site.cluster_dir, self.over, self._note_change)
        self._snapshot = lambda: watch.snapshot

    def _side(self, words: Sequence[str]) -> Side:
        if words and pod_groups.is_group(words[0]):
            return Side(choices=tuple(aiming.choice_of(self.site, word, self.request.namespace) for word in words))
        return Side(sides.full_names(self.cluster, words))

    def _look_at_machines(self) -> None:
        status = self.site.call("Status")
        self._routes |= status["gateway"].get("routes", {})  # A gateway that is down has none.
        pids = {each["name"]: each["pid"] for each in status["machines"] if each["state"] in ("running", "paused")}
        self._paused = {each["name"] for each in status["machines"] if each["state"] == "paused"}
        if not pids.keys() <= {machine.name for machine in self.cluster.machines}:
            self.cluster = self.site.cluster
        networks = {name: netns.of(pid) for name, pid in pids.items()}
        self._networks = {SWITCH: self._networks[SWITCH], **networks}
        self.nodes = {name: self._node(name) for name in pids}

    def _look_at_pods(self) -> None:
        members = self.snapshot.members([*self.left.choices, *self.right.choices])
        reachable = sides.union(*(node.pods for node in self.nodes.values()))
        present = pod_ports.present_addresses(self.site, members)
        self._pod_addresses = {uid: sides.shared(own, reachable) for uid, own in present.items()}

    def _node(self, name: str) -> placement.Node:
        own = self.cluster.machine(name).addresses
        pods = sides.routed_to(own, self._routes)
        present: sides.Ranges = ()
        tunnels: sides.Ranges = ()
        if self.is_on_pods:  # The switch goes by ports, and needs no addresses.
            with contextlib.suppress(OSError):
                present = netns.inside(self._networks[name], packet_filter.own_addresses)
                tunnels = netns.inside(self._networks[name], packet_filter.tunnel_addresses)
        reachable = sides.shared(present, sides.ranges(map(str, self.cluster.networks)))
        virtual = sides.without(sides.union(reachable, tunnels), sides.ranges(own))
        return placement.Node(sides.union(sides.ranges(own), virtual), sides.without(pods, tunnels), virtual)

    def addresses(self, side: Side, other: Side) -> sides.Ranges:
        if side.choices:
            found = placement.of_pods(side.choices, self.snapshot, self.nodes)
            added = [self._pod_addresses.get(meta.uid(pod), ()) for pod in self.snapshot.members(side.choices)]
            found = sides.union(found, *added)
        elif side.machines:
            found = sides.addresses(self.cluster, self._routes, self._present(side), self._present(other))
        else:
            found = sides.EVERYWHERE
        return placement.with_virtual_addresses(found, self.nodes)

    def _present(self, side: Side) -> list[str]:
        """Return a side's machines as the cluster is now. "All the others" include a machine that was added since."""
        existing = [*(machine.name for machine in self.cluster.machines), names.GATEWAY]
        if side is self.right and side.machines and not self.request.peers:
            return [name for name in existing if name not in self.left.machines]
        return [name for name in side.machines if name in existing]

    def ends(self, side: Side) -> list[probes.End]:
        """Return some members of a side from which probes can be sent. Raises ChaosError if there is none."""
        if side.choices:
            return self._pod_ends(side)[:PROBED_MAX]
        ends = self._machine_ends(side.machines or [names.GATEWAY])
        if not ends:
            raise names.ChaosError(f"{', '.join(side.machines)} has no power")
        return ends[:PROBED_MAX]

    def _machine_ends(self, machines: Sequence[str]) -> list[probes.End]:
        ends = []
        for name in machines:
            if name == names.GATEWAY:
                ends.append(probes.End(name, self._networks[SWITCH], self.cluster.switch_addresses[0]))
            elif name in self._networks:
                ends.append(probes.End(name, self._networks[name], self.cluster.machine(name).address))
        return ends

    def _pod_ends(self, side: Side) -> list[probes.End]:
        members = self.snapshot.members(side.choices)
        if shared := [pod for pod in members if pod["spec"].get("hostNetwork")]:
            raise names.ChaosError(f"pod/{meta.name(shared[0])} uses its machine's network, so name the machine")
        processes = {each.pod.uid: each for each in self.site.processes() if each.pod}
        ends = []
        for pod in members:
            process = processes.get(meta.uid(pod))
            if process and (addresses := pod_groups.addresses(pod)):
                name = f"pod/{meta.name(pod)}"
                network = netns.of(process.pid)
                machine_network = self._networks.get(process.machine, "")
                ends.append(probes.End(name, network, addresses[0], process.machine, process.pid, machine_network))
        others = set(self.snapshot.other_endpoints(side.choices))
        ends += self._machine_ends([each.name for each in self.cluster.machines if others & set(each.addresses)])
        if not ends:
            raise names.ChaosError(f'no pod of {side} runs in namespace "{side.choices[0].group.namespace}"')
        return ends

    def probed_ways(self) -> list[tuple[probes.End, probes.End]]:
        """Return pairs of a sender and a receiver whose packets the fault must affect."""
        ways = list(itertools.product(self.ends(self.left), self.ends(self.right)))
        if not self.request.one_way:
            ways += [(receiver, sender) for sender, receiver in ways]
        # What a machine sends to its own pods is spared.
        ways = [(sender, receiver) for sender, receiver in ways if sender.name not in (receiver.name, receiver.machine)]
        if not ways:
            raise names.ChaosError(f"no packet from {self.left} to {self.right} crosses a network that can be cut")
        return ways

    def begin(self) -> None:
        """Put the fault in force, and keep it so until it is over."""
        self._wake, woken = socket.socketpair()
        self._wake.setblocking(False)
        # A machine that boots gets a new device in the switch, which must have its rules before the machine sends.
        events = Place(SWITCH, self._networks[SWITCH]).run(_link_events)
        self._follower = threading.Thread(target=self._follow, args=[events, woken], daemon=True)
        self._follower.start()
        with self._writing:
            self.mark_time()
            self._write(is_strict=True)

    def _note_change(self) -> None:
        if self._wake is not None:
            with contextlib.suppress(OSError):
                self._wake.send(b"!")

    def _follow(self, events: socket.socket, woken: socket.socket) -> None:
        with events, woken:
            while not self.over.is_set():
                ready = select.select([events, woken], [], [], LOOK_S)[0]
                for source in ready:
                    with contextlib.suppress(OSError):
                        source.recv(1 << 16)
                with self._writing, contextlib.suppress(*_PASSING):
                    if not self.over.is_set():
                        if events in ready and not self.is_on_pods:
                            self._write(is_strict=False)  # A new port cannot wait for the supervisor's response.
                        self._look_at_machines()
                        self._write(is_strict=False)

    def _write(self, is_strict: bool) -> None:
        self._look_at_pods()
        plan = self.plan()
        places = [Place(name, self._networks[name]) for name in plan]
        for place in self.written.keys() - set(places):
            del self.written[place]
            self._leave(place)
        failures = {}
        for place in places:
            try:
                place.run(functools.partial(self._write_in, place, plan[place.name]))
            except _PASSING as error:
                if is_strict:
                    raise
                failures[place.name] = str(error)
        self._failures = failures

    def _write_in(self, place: Place, directions: Sequence[sides.Direction]) -> None:
        devices = packet_filter.devices()
        # A device's number tells a new device from an earlier one of the same name.
        wanted = (directions, socket.if_nameindex(), packet_filter.own_addresses(), self.details(place))
        # Rules that someone has flushed on the machine are written again.
        if self.written.get(place) != (wanted, self.tables.count_rules()):
            self.written[place] = None  # Rules that are only partly written must be undone too.
            self.apply(place, directions, devices)
            self.written[place] = (wanted, self.tables.count_rules())

    def _leave(self, place: Place) -> None:
        self.forget(place)
        if os.path.exists(place.network):
            place.run(self.clean_up)

    def clean_up(self) -> None:
        """Remove what the fault may have made in the present network namespace."""
        self.tables.remove()

    def dropped(self) -> int:
        with self._writing:
            return sum(place.run(self.tables.dropped) for place in self.written)

    def lapse(self) -> str:
        if self._follower is not None and not self._follower.is_alive():
            return "the thread that keeps its rules has failed; see logs/chaos.log"
        for place, failure in self._failures.items():
            return f"its rules cannot be written on {place or 'the switch'}: {failure}"
        for side in (self.left, self.right):
            members = self.snapshot.members(side.choices)
            if shared := [pod for pod in members if pod["spec"].get("hostNetwork")]:
                return f"pod/{meta.name(shared[0])} uses its machine's network, where the fault does not reach it"
            if side.choices and not members and not self.snapshot.other_endpoints(side.choices):
                return f"there is no pod of {side} at the moment"
        return ""

    def undo(self) -> str:
        with self._writing:
            if self._wake is not None:
                self._wake.close()
            # A later daemon does not know where the fault was written.
            networks = {SWITCH: self.site.switch()}
            networks |= {name: netns.of(pid) for name, pid in self.site.powered().items()}
            for place in self.written or itertools.starmap(Place, networks.items()):
                self._leave(place)
        return "the machines forward all packets again" if self.is_on_pods else "the switch forwards all packets again"


def _link_events() -> socket.socket:
    events = netlink_messages.open_socket(socket.NETLINK_ROUTE, timeout_s=None)
    events.bind((0, _LINK_EVENTS))
    return events
