"""Runs a plan's scripts on the machines, and copies files between them and the host."""

import functools
import math
import os
import shutil
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path

from kubette.cluster import causes, stall
from kubette.cluster.access import on_machines
from kubette.cluster.access.calls import Programs
from kubette.cluster.errors import CommandError, PhaseError
from kubette.kernel import mount_table
from kubette.machines import layout, os_errors, spec
from kubette.machines.disk.outside_view import Disk
from kubette.machines.host import ownership
from kubette.stdx import files
from kubette.stdx.clock import SYSTEM_CLOCK
from kubette.stdx.printable import multiline, printable
from kubette.tools import host_view
from kubette.tools.snapshots import plan, reading, script
from kubette.tools.snapshots.lines import Line
from kubette.tools.snapshots.member import ANSWERS, Member

HEALTH_TIMEOUT_S = 10.0
SCRIPT_TIMEOUT_S = 180.0
FOREIGN_TIMEOUT_S = 600.0  # Upstream's API server takes a minute to stop, and much CPU time to start.
TAIL_LINES = 20


class Machines:
    """The machines of a running cluster."""

    def __init__(self, cluster_dir: layout.Layout) -> None:
        self._cluster_dir = cluster_dir
        self.cluster: spec.Cluster = cluster_dir.load()
        status = host_view.status(cluster_dir)["machines"]
        self.states: dict[str, str] = {each["name"]: each["state"] for each in status}
        self._pids = {each["name"]: each["pid"] for each in status}

    def members(self) -> list[Member]:
        """Return etcd's members, as their machines' files describe them. Raises CommandError."""
        return [self._member(machine.name) for machine in self.cluster.etcd_members]

    def _member(self, machine: str) -> Member:
        try:
            mounts = mount_table.read(f"/proc/{self._pids[machine]}") if self.states.get(machine) == "running" else []
            return reading.read(machine, self.disk(machine), [mount.point for mount in mounts])
        except OSError as error:
            raise CommandError(f"cannot find the data of etcd on {machine}: {error.strerror}") from error

    def disk(self, machine: str) -> Disk:
        return host_view.disk(self._cluster_dir, machine)

    def healthy(self, members: Sequence[Member]) -> dict[str, bool]:
        """Return which members respond, by machine."""
        asked = {m.machine: [m.etcdctl(*ANSWERS)] for m in members if self.states.get(m.machine) == "running"}
        return {name: done.code == 0 for name, done in self._all(asked, HEALTH_TIMEOUT_S).items()}

    def succeed(self, scripts: Mapping[str, Sequence[Line]], timeout_s: float) -> bool:
        """Return whether all the scripts succeed in time."""
        return all(done.code == 0 for done in self._all(scripts, timeout_s).values())

    def carry_out(self, scripts: Mapping[str, Sequence[Line]]) -> None:
        """Run the scripts on all their machines at once. Raises CommandError with the output of the first failure."""
        timeout_s = FOREIGN_TIMEOUT_S if self.cluster.foreign_programs else SCRIPT_TIMEOUT_S
        for name, done in self._all(scripts, timeout_s).items():
            if done.code != 0:
                self._check_power(name)
                why = f"did not end within {timeout_s:.0f} s" if done.is_late else f"exit code {done.code}"
                raise CommandError(
                    printable(f"on {name}: {why}", *map(multiline, done.output.splitlines()[-TAIL_LINES:]))
                )

    def wait_for(self, component: str, scripts: Mapping[str, Sequence[Line]]) -> None:
        """Run scripts that end when a component works. Raises PhaseError if it does not, once the wait has stalled."""
        deadline = stall.deadline(self._cluster_dir)

        def check() -> None:
            if deadline.has_passed():
                raise PhaseError(component, f"{component} did not respond in time", [])

        for name, done in self._all(scripts, math.inf, check).items():
            if done.code != 0:
                self._check_power(name)
                said = done.output.splitlines()[-TAIL_LINES:]
                raise PhaseError(component, f"cannot start {component} on {name}", said)

    def _check_power(self, machine: str) -> None:
        """Raise CommandError if a machine has gone down. Its script's exit code would not say why it has failed."""
        now = next(each for each in host_view.status(self._cluster_dir)["machines"] if each["name"] == machine)
        if now["state"] == "running" and now["pid"] != self._pids[machine]:
            raise CommandError(f'machine "{machine}" has been restarted meanwhile')
        if now["state"] not in ("running", "paused"):
            raise CommandError(f'machine "{machine}" has gone down meanwhile')

    def _all(
        self, scripts: Mapping[str, Sequence[Line]], timeout_s: float, also_check: Callable[[], None] = lambda: None
    ) -> dict[str, on_machines.Done]:
        def check() -> None:
            causes.check_disk(self._cluster_dir.root)
            also_check()

        script.import_programs()
        programs = Programs()
        pids = {name: self._pids[name] for name in scripts}
        return on_machines.run_all(
            pids, lambda name: functools.partial(script.carry_out, scripts[name], programs), timeout_s, check
        )

    def path(self, machine: str, inside: str) -> Path:
        """Return a file of a machine as the host sees it."""
        return self._cluster_dir.machine_root(machine) / inside.lstrip("/")

    def read(self, machine: str, work: str, name: str) -> str:
        return (self.path(machine, work) / name).read_text()

    def status(self, machine: str, work: str) -> plan.Status:
        return plan.status_of(self.read(machine, work, plan.STATUS))

    def sum(self, machine: str, work: str, of: str) -> plan.Sum:
        return plan.sum_of(self.read(machine, work, f"hash-{of}"), self.read(machine, work, f"count-{of}"))

    def values(self, machine: str, work: str, of: str, keys: Sequence[str]) -> list[str]:
        """Return the responses to `plan.value_calls`."""
        return [self.read(machine, work, plan.value_file(of, index)) for index in range(len(keys))]

    def bring(self, snapshot: Path, machine: str, work: str) -> None:
        """Copy the snapshot onto a machine."""
        target = self.path(machine, work)
        target.mkdir(parents=True, exist_ok=True, mode=0o700)
        copy_whole(snapshot, target / "snapshot.db")

    def clean(self, machines: Sequence[str], work: str) -> None:
        for name in machines:
            ownership.remove(self.path(name, work))


def check_room(directory: Path, work_bytes: int, action: str) -> None:
    """Raise CommandError unless the disk has room for some work, and for the running etcd's next log file."""
    disk = shutil.disk_usage(directory)
    needed_mb = math.ceil((work_bytes + os_errors.FREE_BYTES_MIN) / 2**20)
    free_mb = disk.free >> 20
    if disk.total and free_mb < needed_mb:  # A disk without a fixed size reports a total of zero.
        raise CommandError(
            f"cannot {action}: no space left on device: it needs {needed_mb} MB, and the disk of {directory} "
            f"has {free_mb} MB free; {os_errors.FREE_SOME_SPACE}"
        )


def new_identity() -> str:
    """Return a name for the temporary files of one operation. It begins with the time."""
    return f"{SYSTEM_CLOCK.wall():.0f}-{os.getpid()}"


def remove_work(cluster_dir: layout.Layout, identity: str) -> None:
    """Remove an operation's temporary files from all machines, whether they run or not."""
    for root in cluster_dir.root.glob("machines/*"):
        ownership.remove(root / plan.folder(identity).lstrip("/"))


def copy_whole(source: Path, target: Path) -> None:
    """Make a new, durable file that only its owner can read, because a snapshot holds every Secret."""
    fd = os.open(target, os.O_WRONLY | os.O_CREAT | os.O_TRUNC | os.O_CLOEXEC, 0o600)
    with os.fdopen(fd, "wb") as copy, source.open("rb") as original:
        shutil.copyfileobj(original, copy)
        copy.flush()
        os.fsync(copy.fileno())
    files.fsync_directory(target.parent)
