"""Finds the targets of faults, which are a running cluster's machines and their processes, in the host's /proc."""

import contextlib
import dataclasses
import os
import re
import signal
import threading
from collections.abc import Collection, Iterable, Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import psutil

from kubette.cluster.access import cluster_network
from kubette.cluster.errors import CommandError
from kubette.kernel import mount_table, proc_stat
from kubette.machines import client, errors, layout, spec
from kubette.machines.isolation import kept_stopped, processes
from kubette.machines.statuses import MachineStatus
from kubette.stdx import reaper
from kubette.tools import host_view, pod_mounts
from kubette.tools.chaos import names, programs, sides
from kubette.tools.host_view import read_text


@dataclass(frozen=True, slots=True)
class Pod:
    namespace: str
    name: str
    uid: str


@dataclass(frozen=True, slots=True)
class Process:
    """One process of a cluster.

    `pid` is the host's number and `inner_pid` the machine's. `started` guards against a reused number.
    """

    machine: str
    name: str
    pid: int
    started: int
    inner_pid: int
    parent: int = 0
    pod: Pod | None = None
    container: str = ""

    def __str__(self) -> str:
        if self.name.startswith(names.PROGRAM):
            return f"{self.name} (pid {self.pid})"
        return (
            f"{self.name} (pid {self.inner_pid}) on {self.machine}"
            if self.machine
            else f"the {self.name} (pid {self.pid})"
        )

    @property
    def state(self) -> str:
        """Return the state as `ps` shows it, or an empty string if the process has ended."""
        stat = proc_stat.read_living(self.pid)
        return stat.state if stat and stat.started == self.started else ""

    @property
    def has_exited(self) -> bool:
        return not self.state

    @property
    def is_stopped(self) -> bool:
        return self.state in ("T", "t")

    @property
    def is_component(self) -> bool:
        """Return whether this is one of the cluster's own components. A user's pod may run an etcd too."""
        return self.name in names.COMPONENTS and (self.pod is None or self.pod.namespace == "kube-system")

    def maybe_signal(self, which: signal.Signals) -> bool:
        try:
            if self.state:
                os.kill(self.pid, which)
                return True
        except ProcessLookupError:
            pass
        return False

    @property
    def place(self) -> tuple[str, str, str]:
        """Return the machine, the pod's UID and the container in which the process runs."""
        return self.machine, self.pod.uid if self.pod else "", self.container

    def to_memo(self) -> list[object]:
        return [self.pid, self.started, self.machine, self.name, self.inner_pid]

    @classmethod
    def from_memo(cls, memo: Sequence[Any]) -> "Process":
        pid, started, machine, name, inner_pid = memo
        return cls(machine, name, pid, started, inner_pid)

    def command_line(self) -> list[str]:
        return read_text(f"/proc/{self.pid}/cmdline").rstrip("\0").split("\0")


def pod_uid(mountinfo: str) -> str:
    """Return the UID of the pod whose container has these mounts, or nothing for any other process."""
    return pod_mounts.uid_and_container(mountinfo)[0]


def _uid_and_container(pid: int) -> tuple[str, str]:
    return pod_mounts.uid_and_container(mount_table.text_if_alive(f"/proc/{pid}"))


def started_at(pid: int) -> int:
    return stat.started if (stat := proc_stat.read(pid)) else 0


def _numbers(pid: int) -> list[int]:
    """Return the process's pid in each namespace, ours first."""
    found = re.search(r"^NSpid:(.*)", read_text(f"/proc/{pid}/status"), re.MULTILINE)
    return [int(word) for word in found[1].split()] if found else []


def topmost(found: Iterable[Process]) -> list[Process]:
    """Return the processes that are not children of the others."""
    among = list(found)
    pids = {each.pid for each in among}
    return [each for each in among if each.parent not in pids]


def generations(roots: Sequence[Process], among: Iterable[Process]) -> list[list[Process]]:
    """Return the roots, their children, their grandchildren and so on.

    A child in another container does not count, because the runtime starts those of `kubectl exec`.
    """
    children: dict[int, list[Process]] = {}
    for each in among:
        children.setdefault(each.parent, []).append(each)
    seen = {each.pid for each in roots}
    found = []
    generation = list(roots)
    while generation:
        found.append(generation)
        generation = []
        for parent in found[-1]:
            for child in children.get(parent.pid, ()):
                if child.pid not in seen and child.place == parent.place:
                    seen.add(child.pid)
                    generation.append(child)
    return found


def new_children(known: Sequence[Process]) -> list[Process]:
    """Return the children that single-threaded parents have started meanwhile, without reading all of /proc.

    They are described like their parents. The list is empty on a kernel without CONFIG_PROC_CHILDREN.
    """
    pids = {each.pid for each in known}
    found = []
    for parent in known:
        for pid in map(int, read_text(f"/proc/{parent.pid}/task/{parent.pid}/children").split()):
            if pid not in pids and _uid_and_container(pid) in (parent.place[1:], ("", "")):
                found.append(dataclasses.replace(parent, pid=pid, started=started_at(pid), parent=parent.pid))
    return found


def with_descendants(pids: Collection[int]) -> Iterator[int]:
    """Yield each spawned program and then its descendants, including the orphans that its reaper has adopted."""
    for pid in pids:
        with contextlib.suppress(psutil.NoSuchProcess):
            parent = psutil.Process(pid).ppid()
            others = [each for each in _descendants(parent if reaper.is_reaper(parent) else pid) if each != pid]
            spared = set()
            for daemon in filter(reaper.is_own_daemon, others):
                spared.update([daemon, *_descendants(daemon)])
            yield from [pid, *(each for each in others if each not in spared)]


def _descendants(pid: int) -> list[int]:
    try:
        return [child.pid for child in psutil.Process(pid).children(recursive=True)]
    except psutil.NoSuchProcess:
        return []


class Site:
    """A running cluster. Each method returns the current state."""

    def __init__(self, cluster_dir: layout.Layout) -> None:
        self.cluster_dir = cluster_dir
        self.paused: set[int] = set()  # Faults have paused these, so a CPU limit must not continue them.
        # The degraded links. They must not overlap, because two wires would each forward the same packet.
        self.links: dict[int, tuple[sides.Direction, ...]] = {}
        self.wiring = threading.Lock()  # Links share a device's queueing discipline, and the last one removes it.
        self._pausing = threading.Lock()

    def is_paused(self, process: Process) -> bool:
        """Return whether a process is paused.

        Unlike `Process.is_stopped`, this ignores a tracer's system call stops.
        """
        return process.pid in self.paused or process.state == "T"

    def keep_stopped(self, stopped: Iterable[Process]) -> None:
        """Note that a fault pauses these processes, so that nothing else continues them. Raises OSError."""
        with self._pausing:
            self.paused |= {each.pid for each in stopped}
            kept_stopped.write(self.cluster_dir, self.paused)

    def release(self, stopped: Iterable[Process]) -> None:
        with self._pausing:
            self.paused -= {each.pid for each in stopped}
            try:
                kept_stopped.write(self.cluster_dir, self.paused)
            except OSError:  # On a full disk, a resumed machine had better continue too many processes than too few.
                kept_stopped.write(self.cluster_dir, ())

    def continue_stopped(self, stopped: Sequence[Process]) -> None:
        """Continue the processes that no fault pauses. Those of a paused machine continue when it is resumed."""
        try:
            frozen = self._paused_by_signals()
        except (errors.ControlError, OSError):  # The cluster went down, but a program on the host is still there.
            frozen = []
        # Children go first. A parent such as `su` would notice a stopped child, and then stop itself.
        for each in reversed(stopped):
            if each.pid not in self.paused and each.machine not in frozen:
                each.maybe_signal(signal.SIGCONT)

    def _paused_by_signals(self) -> list[str]:
        """Return the paused machines that have no cgroup to freeze. Thawing a cgroup continues no stopped process."""
        paused = {name: each["pid"] for name, each in self.machines().items() if each["state"] == "paused"}
        return [name for name, pid in paused.items() if (stat := proc_stat.read(pid)) and stat.is_stopped]

    @property
    def cluster(self) -> spec.Cluster:
        return self.cluster_dir.load()

    def call(self, method: str, **params: object) -> Any:
        with client.Control(self.cluster_dir) as control:
            return control.call(method, **params)

    def machines(self) -> dict[str, MachineStatus]:
        """Return each machine's entry in `kubette status -o json`, by name."""
        return {each["name"]: each for each in self.call("Status")["machines"]}

    def powered(self) -> dict[str, int]:
        """Return PID 1 of each machine that is running or paused."""
        return {name: each["pid"] for name, each in self.machines().items() if each["state"] in ("running", "paused")}

    def running(self) -> dict[str, int]:
        return host_view.running_machines(self.cluster_dir)

    def init_pid(self, machine: str) -> int:
        """Return a machine's PID 1. Raises ChaosError unless the machine runs."""
        status = self.machines()[machine]
        if status["state"] != "running":
            raise names.ChaosError(f'machine "{machine}" is {status["state"]}')
        return status["pid"]

    def switch(self) -> str:
        """Return the path of the switch's network namespace."""
        try:
            return cluster_network.switch_of(self.call("Status")["pid"])
        except CommandError as error:
            raise names.ChaosError(str(error)) from None

    def gateway(self) -> list[Process]:
        pid = self.call("Status")["gateway"]["pid"]
        return [Process("", names.GATEWAY, pid, started_at(pid), pid)] if pid else []

    def program_entries(self) -> dict[str, programs.Entry]:
        """Return the programs from `spawn` that run or are about to be restarted."""
        entries = programs.registered(self.cluster_dir).items()
        return {target: entry for target, entry in entries if started_at(entry.owner) == entry.owner_started}

    def spawned(self) -> list[Process]:
        """Return the processes of those programs. Their children count too, since many are started by a script."""
        found = []
        for target, entry in self.program_entries().items():
            if started_at(entry.pid) == entry.started:
                found += [Process("", target, pid, started_at(pid), pid) for pid in with_descendants([entry.pid])]
        return [process for process in found if process.state]

    def processes(self, machines: Iterable[str] | None = None) -> list[Process]:
        """Return all processes of these machines, or of every running one."""
        running = self.running()
        return [
            found
            for name in (running if machines is None else machines)
            if name in running
            for found in _of_machine(name, running[name])
        ]

    def components(self, name: str, machines: Iterable[str] | None = None) -> list[Process]:
        return topmost(each for each in self.processes(machines) if each.name == name and each.is_component)


def _of_machine(machine: str, init_pid: int) -> list[Process]:
    depth = len(_numbers(init_pid)) - 1
    logs = [folder.name.split("_") for folder in Path(f"/proc/{init_pid}/root/var/log/pods").glob("*_*_*")]
    pods = {words[-1]: Pod(*words) for words in logs if len(words) == 3}
    found = []
    for pid in processes.of_machine(init_pid):
        stat = proc_stat.read_living(pid)
        numbers = _numbers(pid)
        if stat is None or not 0 <= depth < len(numbers):
            continue
        # The kernel keeps 15 characters of a name; a script's first word is its interpreter.
        short = read_text(f"/proc/{pid}/comm").strip()
        words = re.split("[\0 ]", read_text(f"/proc/{pid}/cmdline"))
        name = next((word for word in map(os.path.basename, words[:3]) if word[:15] == short), short)
        uid, container = _uid_and_container(pid)
        pod = pods.get(uid, Pod("", "", uid)) if uid else None
        found.append(Process(machine, name, pid, stat.started, numbers[depth], stat.parent, pod, container))
    return _with_inherited_pods(found)


def _with_inherited_pods(found: Sequence[Process]) -> list[Process]:
    """Give each process the container of its ancestors. One that has called chroot no longer shows its mounts."""
    by_pid = {each.pid: each for each in found}
    placed = []
    for each in found:
        ancestor = each
        for _ in found:  # The bound guards against a cycle of reused process IDs.
            if ancestor.pod or ancestor.parent not in by_pid:
                break
            ancestor = by_pid[ancestor.parent]
        placed.append(dataclasses.replace(each, pod=ancestor.pod, container=ancestor.container))
    return placed
