"""One machine of a cluster: its commands, its journal and its power switch."""

import functools
import subprocess
from collections.abc import Iterator, Mapping
from pathlib import Path

from kubette.cluster import status
from kubette.cluster.access import journal
from kubette.cluster.errors import ClusterError, ProgramError
from kubette.library import jobs, worker
from kubette.library.programs import TIMEOUT_S, Word
from kubette.library.timeouts import ProgramTimeoutError
from kubette.machines import layout, spec
from kubette.machines.supervision import power
from kubette.stdx import shell_quoting


class Machine:
    """One machine of a cluster. Get it from `Cluster.machines`."""

    def __init__(self, cluster_dir: layout.Layout, machine: spec.Machine) -> None:
        self._cluster_dir = cluster_dir
        self._machine = machine

    def __repr__(self) -> str:
        return f"<machine {self.name} of cluster {self._cluster_dir.root.name}>"

    @property
    def name(self) -> str:
        """The machine's name. It is also its host name and the name of its node, unless you have changed those."""
        return self._machine.name

    @property
    def role(self) -> str:
        """One of `control-plane`, `worker` and `etcd`."""
        return self._machine.role

    @property
    def address(self) -> str:
        """The machine's IP address. Other machines and pods can reach it, and the host needs `kubette network`."""
        return self._machine.address

    @property
    def root(self) -> Path:
        """The directory on the host that holds the machine's `/etc`, `/var`, `/opt`, `/root` and `/home`."""
        return self._cluster_dir.machine_root(self.name)

    @property
    def state(self) -> str:
        """The current power state: `off`, `starting`, `running`, `paused` or `stopping`."""
        for machine in status.read(self._cluster_dir)["machines"]:
            if machine["name"] == self.name:
                return str(machine["state"])
        raise ClusterError(f'machine "{self.name}" has been removed from its cluster')

    def run(
        self,
        *command: Word,
        stdin: str = "",
        timeout: float | None = TIMEOUT_S,
        check: bool = True,
    ) -> subprocess.CompletedProcess[str]:
        """Run a command on the machine as root, and return its exit code and output.

        As with ssh, a single argument is a shell command line. Several arguments are passed on unchanged.
        An exit code other than 0 raises `ProgramError` unless `check` is false. After `timeout` seconds the command
        is killed and `ProgramTimeoutError` is raised.
        """
        __tracebackhide__ = True
        if not command:
            raise ClusterError(f"cannot run a command on {self.name}: none was given")
        words = [str(word) for word in command]
        job = functools.partial(jobs.run, self._cluster_dir.root.name, self.name, words, stdin, timeout)
        try:
            done = worker.call(job, self._cluster_dir.root.parent)
        except subprocess.TimeoutExpired as error:
            raise ProgramTimeoutError(error.cmd, error.timeout) from None
        if check and done.returncode:
            raise ProgramError(f"{shell_quoting.join(words)} on {self.name}", done.returncode, done.stdout, done.stderr)
        return done

    def logs(self, unit: str = "", lines: int = 0) -> str:
        """Return the machine's journal, or that of one unit. This works while the machine is off.

        If `lines` is given, only that many lines from the end are returned.
        """
        command = journal.command(self.root, unit, lines)
        done = subprocess.run(command, capture_output=True, errors="replace", check=False)
        if done.returncode:
            raise ProgramError(f"journalctl of {self.name}", done.returncode, done.stdout, done.stderr)
        return done.stdout

    def start(self, *, wait: bool = False) -> None:
        """Power the machine on.

        With `wait`, return when its node is Ready, as `kubette machine start` does, or raise `NotReadyError`.
        """
        __tracebackhide__ = True
        self._switch("start")
        if wait:
            worker.call(functools.partial(jobs.wait_node, self._cluster_dir, self.name), self._cluster_dir.root.parent)

    def stop(self, *, timeout: float = power.STOP_TIMEOUT_S, force: bool = False) -> None:
        """Shut the machine down, and cut its power if that takes more than `timeout` seconds.

        If etcd would lose its quorum, this raises `ClusterError` unless `force` is set.
        """
        self._switch("stop", timeout, force)

    def reboot(self, *, timeout: float = power.STOP_TIMEOUT_S) -> None:
        """Shut the machine down as `stop` does, and power it on again."""
        self._switch("reboot", timeout)

    def kill(self, *, force: bool = False) -> None:
        """Cut the machine's power. `force` is as for `stop`."""
        self._switch("kill", force=force)

    def pause(self, *, force: bool = False) -> None:
        """Freeze all processes of the machine until `resume`. `force` is as for `stop`."""
        self._switch("pause", force=force)

    def resume(self) -> None:
        """Let a paused machine run again."""
        self._switch("resume")

    def _switch(self, verb: str, timeout_s: float = power.STOP_TIMEOUT_S, force: bool = False) -> None:
        job = functools.partial(jobs.switch, self._cluster_dir, verb, self.name, timeout_s, force)
        worker.call(job, self._cluster_dir.root.parent)


class Machines(Mapping[str, Machine]):
    """A cluster's machines by their full names. A lookup also accepts a short name, such as `cp1`."""

    def __init__(self, cluster_dir: layout.Layout) -> None:
        self._cluster = cluster_dir.load()
        self._by_name = {machine.name: Machine(cluster_dir, machine) for machine in self._cluster.machines}

    def __getitem__(self, name: str) -> Machine:
        return self._by_name[self._cluster.full_name(name) if isinstance(name, str) else name]

    def __iter__(self) -> Iterator[str]:
        return iter(self._by_name)

    def __len__(self) -> int:
        return len(self._by_name)

    def __repr__(self) -> str:
        return repr(self._by_name)
