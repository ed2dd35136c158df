"""Retired code of the faults, the doctor, the checkpoints, the exercises and the pytest plugin."""

from collections.abc import Callable, Iterable, Mapping, Sequence
from pathlib import Path

from kubette.machines import spec
from kubette.stdx import ip_family
from kubette.stdx import nftables as nft
from kubette.testing.shape import DEFAULTS, check_allowed, text
from kubette.tools.chaos import packet_filter, placement, sides, targets
from kubette.tools.chaos.network_fault import NetworkFault, T
from kubette.tools.checkpoints import processes
from kubette.tools.doctor.machine_report import Report, Wanted, finish_all, start_all
from kubette.tools.lab.exercise import Exercise


def flags(keywords: Mapping[str, object]) -> tuple[str, ...]:
    """Return the flags of `kubette up` that ask for the same cluster."""
    check_allowed(keywords)
    return tuple(
        f"--{keyword.replace('_', '-')}={text(value)}" for keyword, value in sorted({**DEFAULTS, **keywords}.items())
    )


GATEWAY_ADDRESSES = sides.ranges([spec.SWITCH_ADDRESS, spec.LOAD_BALANCER_ADDRESS])


def of_all(pids: Mapping[str, int], wanted: Mapping[str, Wanted], timeout_s: float) -> dict[str, Report]:
    """Return the reports of the machines that could be entered."""
    return finish_all(start_all(pids, wanted), pids, timeout_s)


READY = "curl -sfk -m 5 https://127.0.0.1:6443/readyz"


UNTIL_READY = f"until {READY} >/dev/null; do sleep 0.3; done"


def is_any_working(directories: Iterable[str]) -> bool:
    return processes.find_working(directories) is not None


def in_switch(fault: NetworkFault, work: Callable[[], T]) -> T:
    return targets.in_network(fault.site.switch(), work)


def drop(
    fault: NetworkFault, directions: packet_filter.Directions, conditions: Mapping[int, bytes], is_wired: bool = False
) -> None:
    """Drop the packets of these directions at each of the bridge's hooks, if that hook's condition holds too.

    A wire has already carried what the switch routes. So with `is_wired`, only the gateway's own output is dropped.
    """

    def write() -> None:
        with fault.tables._table(nft.BRIDGE, "CONFIG_NF_TABLES_BRIDGE") as table:
            for hook in conditions:
                table.hooked_chain(f"hook{hook}", hook, nft.FILTER)
                table.rule(f"hook{hook}", nft.discovers_neighbours(), nft.verdict(nft.ACCEPT))
            for family in ip_family.BOTH:
                table.address_ranges(f"gateway-{family.name}", sides.of_family(fault.gateway, family), family)
            for family, match in packet_filter.matches(table, directions, packet_filter.is_frame_of):
                is_own = nft.source(family) + nft.is_in(f"gateway-{family.name}")
                for hook, condition in conditions.items():
                    sender = is_own if is_wired and hook == nft.OUTPUT else b""
                    table.rule(f"hook{hook}", match, condition, sender, nft.verdict(nft.DROP))

    fault.mark_time()
    in_switch(fault, write)


def drop_leaving(tables: packet_filter.Tables, directions: packet_filter.Directions) -> None:
    """Drop what the switch itself sends or routes."""
    with tables._table(nft.INET, "CONFIG_NF_TABLES_INET") as table:
        for _, match in packet_filter.matches(table, directions, nft.is_of_family):
            table.rule(packet_filter.RULES, match, packet_filter.DROP)
        table.hooked_chain("leaving", nft.POSTROUTING, packet_filter.AFTER_SOURCE_NAT)
        table.rule("leaving", nft.jump(packet_filter.RULES))


def wires_between_machines(
    directions: Sequence[sides.Direction], nodes: Mapping[str, placement.Node], gateway: sides.Ranges
) -> placement.Plan:
    """Plan where wires capture incoming frames. The gateway's frames never enter the switch, only a machine."""
    plan = {placement.SWITCH: tuple(directions)}
    for name, node in nodes.items():
        plan[name] = placement.narrowed(directions, gateway, sides.union(node.own, node.pods))
    return {place: taken for place, taken in plan.items() if taken}


def _rows_of(exercise: Exercise) -> tuple[str, ...]:
    if exercise.given_rows:
        return exercise.given_rows
    for line in Path(__file__).with_name("exercise_rows.txt").read_text(encoding="utf-8").splitlines():
        name, *numbers = line.split()
        if name == exercise.name:
            return tuple(numbers)
    return ()


rows = property(_rows_of)


def wires_of_pods(directions: Sequence[sides.Direction], nodes: Mapping[str, placement.Node]) -> placement.Plan:
    """Each packet is taken once: on the machine of the pod that sends it, or else on that of the pod that gets it."""
    all_pods = sides.union(*(node.pods for node in nodes.values()))
    plan = {}
    for name, node in nodes.items():
        strangers = sides.without(sides.EVERYWHERE, sides.union(all_pods, node.own))
        sent = placement.narrowed(directions, node.pods, sides.EVERYWHERE)
        plan[name] = sent + placement.narrowed(directions, strangers, node.pods)
    return {place: taken for place, taken in plan.items() if taken}


RIGHT_WITHIN_S = 0.01  # This much was allowed to remain of a clock's drift that had been healed.
DISK_END_TIMEOUT_S = 10.0
