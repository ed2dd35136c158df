"""Keeps in the world what a drain has done, because its pods are soon gone. An uncordon or a rollback ends that."""

import dataclasses
from collections.abc import Callable

from kubette.stdx.clock import SYSTEM_CLOCK
from kubette.tools.ui.things import Eviction, Node, Pod, Run, Thing
from kubette.tools.ui.world import World

# Pods and nodes have separate watches, so an eviction may be seen before the cordon that has preceded it.
CORDON_LAG_S = 5.0


class EvictionLog:
    def __init__(self, world: World) -> None:
        self._world = world
        world.listeners.append(self._changed)

    def forget_all(self) -> None:
        self._forget(lambda node, time: True)

    def forget_outside_drains(self) -> None:
        """Forget the evictions from nodes that are not cordoned, such as those of a preemption."""
        cordoned = {node.name for node in self._world.things.all(Node) if node.cordoned}
        due = SYSTEM_CLOCK.wall() - CORDON_LAG_S
        self._forget(lambda node, time: node not in cordoned and time < due)

    def _changed(self, key: str, before: Thing | None) -> None:
        match before, self._world.things.get(key):
            case Node(cordoned=True, name=name), None | Node(cordoned=False):
                self._forget(lambda node, time: node == name)
            case _, Pod() as pod if pod.evicted and not (isinstance(before, Pod) and before.evicted == pod.evicted):
                now = SYSTEM_CLOCK.wall()
                workload = "" if pod.has_ended else self._world.things.workload_of(pod)  # Nothing replaces it now.
                eviction = Eviction(name=pod.uid, node=pod.node, workload=workload, began=pod.evicted_at, seen_at=now)
                self._world.put(eviction, now)

    def _forget(self, is_over: Callable[[str, float], bool]) -> None:
        now = SYSTEM_CLOCK.wall()
        for eviction in self._world.things.all(Eviction):
            if is_over(eviction.node, eviction.seen_at):
                self._world.remove(eviction.key, now)
        for run in self._world.things.all(Run):
            if run.node and run.code is not None and is_over(run.node, run.ended_at):
                self._world.put(dataclasses.replace(run, node=""), now)
