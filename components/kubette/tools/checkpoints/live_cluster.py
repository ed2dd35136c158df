"""Observes a running cluster, for the child process that records a baseline or rolls back in place."""

import asyncio
import os
from collections.abc import Callable, Collection, Coroutine, Iterator

from kubette.cluster import child_process
from kubette.machines import layout
from kubette.machines.disk import clocks
from kubette.stdx import bell
from kubette.stdx.clock import FORGET_BELL, SYSTEM_CLOCK
from kubette.tools import host_view
from kubette.tools.chaos.targets import with_descendants
from kubette.tools.check import site
from kubette.tools.checkpoints import processes, survey
from kubette.tools.key_space.mirror import Mirror

# The kernel does not report that a process has run out of work, so we look this often.
TICK_S = 0.01
# A request in flight keeps some process runnable, so this need only cover the delay of a first retry.
QUIET_S = 0.03
# A pod that computes all the time must not keep a cluster from counting as quiet.
SILENCE_S_MAX = 2.0
# When pods are removed, the runtime, the kubelet and init do nearly all of the work.
SUSPECTS_MAX = 3


class LiveCluster:
    """A running cluster, as a checkpoint sees it.

    `programs` are the pids of processes on the host that react to the API, such as an operator.
    """

    def __init__(self, cluster_dir: layout.Layout, programs: Collection[int]) -> None:
        self.cluster_dir = cluster_dir
        self._cluster = cluster_dir.load()
        self.runs_pods = self._cluster.abilities.runs_pods
        status = host_view.status(cluster_dir)
        self.init_pids: dict[str, int] = {machine["name"]: machine["pid"] for machine in status["machines"]}
        self.processes = {name: processes.Processes(pid) for name, pid in self.init_pids.items()}
        self.gateway_pid: int = status["gateway"]["pid"]
        self._on_host = [f"/proc/{pid}" for pid in (self.gateway_pid, *with_descendants(programs))]
        self._suspects: list[str] = []

    def is_working(self) -> bool:
        working = processes.find_working(self._directories())
        if working is not None:
            others = [other for other in self._suspects if other != working]
            self._suspects = [working, *others][:SUSPECTS_MAX]
        return working is not None

    def _directories(self) -> Iterator[str]:
        """Yield the processes. Those that were working come first, because looking takes CPU time away from them."""
        yield from self._suspects
        yield from self._on_host
        for machine in self.processes.values():
            yield from machine.directories()

    def make_forget(self) -> None:
        """Make our programs forget what they have derived.

        No response is awaited. A program is woken before this returns, so it forgets before it is next idle.
        """
        for machine in self.init_pids:
            bell.maybe_ring(clocks.folder(self.cluster_dir, machine) / FORGET_BELL)
        bell.maybe_ring(clocks.folder(self.cluster_dir) / FORGET_BELL)  # The gateway listens here.

    async def facts(self, mirror: Mirror) -> dict[str, dict[str, str]]:
        """Return the facts of each machine, and under the empty name those of etcd, the gateway and shared volumes."""
        found = {"": await mirror.health() | self._host_ports()}
        found[""] |= survey.of_shared_volumes(self.cluster_dir.shared_volumes)
        for machine in self._cluster.machines:
            host_mounts = [mount.machine_path for mount in (*self._cluster.mounts, *machine.mounts)]
            disk = self.cluster_dir.machine_root(machine.name)
            init_pid = self.init_pids[machine.name]
            # init is asked first, so that it is idle again when the survey ends.
            found[machine.name] = await survey.of_init(init_pid)
            found[machine.name] |= survey.take(disk, init_pid, host_mounts, self.processes[machine.name])
        return found

    def _host_ports(self) -> dict[str, str]:
        gateway = host_view.status(self.cluster_dir)["gateway"]
        ports = [*gateway.get("nodePorts", ()), *gateway.get("ports", ())]
        return {f"the host's port {port['port']}/{port['protocol']}": "" for port in ports}


class IdleTimer:
    """Measures for how long nothing has been written to etcd, and no process has had work."""

    def __init__(self, live: LiveCluster, mirror: Mirror) -> None:
        self._live = live
        self._mirror = mirror
        self._changes = mirror.changes
        self._idle_samples = 0
        self._written_at = self._worked_at = self._begun_at = SYSTEM_CLOCK.monotonic()

    async def tick(self) -> None:
        await asyncio.sleep(TICK_S)
        self.sample()

    def sample(self) -> None:
        now = SYSTEM_CLOCK.monotonic()
        if self._mirror.changes != self._changes:
            self._changes = self._mirror.changes
            self._written_at = self._worked_at = now
        elif self._live.is_working():
            self._worked_at = now
        self._idle_samples = 0 if self._worked_at == now else self._idle_samples + 1

    def reset(self) -> None:
        """Restart the timers, because the caller has given the cluster work or has not been watching."""
        self._worked_at = self._begun_at = SYSTEM_CLOCK.monotonic()
        self._idle_samples = 0

    def silent_s(self) -> float:
        return SYSTEM_CLOCK.monotonic() - self._written_at

    def has_paused(self) -> bool:
        """Return whether the last two samples, at least, have found no work."""
        return self._idle_samples >= 2

    def is_idle(self) -> bool:
        return SYSTEM_CLOCK.monotonic() - self._worked_at >= QUIET_S

    def is_quiet(self) -> bool:
        has_watched = SYSTEM_CLOCK.monotonic() - self._begun_at >= QUIET_S
        return self.is_idle() or (has_watched and self.silent_s() >= SILENCE_S_MAX)


def at_switch(live: LiveCluster, work: Callable[[], Coroutine[None, None, str]]) -> str:
    """Return the result of `work`, which runs in a child that can reach etcd and read every machine's files."""
    parent = os.getpid()

    def in_child() -> str:
        site.join_switch(live.gateway_pid)
        child_process.follow(parent)
        return asyncio.run(work())

    return child_process.call(in_child)
