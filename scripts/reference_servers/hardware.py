"""Does to a server what needs a hand in the server room: it cuts and restores the power, and plugs into the switch."""

import contextlib
import os
import signal
from pathlib import Path

import psutil

from kubette.kernel import syscalls
from reference_servers.fleet import CGROUP_LIST


def processes(directory: Path, name: str, program: str) -> list[int]:
    """Return the host's IDs of the server's processes with this name, the oldest first."""
    found = []
    for listing in (_cgroup(directory) / name).glob("**/cgroup.procs"):
        with contextlib.suppress(OSError):  # The cgroup has gone.
            found += map(int, listing.read_text().split())
    named = [each for each in psutil.process_iter(["name"]) if each.pid in found and each.info["name"] == program]
    return [each.pid for each in sorted(named, key=psutil.Process.create_time)]


def cut_power(directory: Path, name: str) -> None:
    """The kernel kills all processes of a PID namespace together with its init. Unsynced data is kept."""
    init, *_ = processes(directory, name, "systemd")
    os.kill(init, signal.SIGKILL)


def power_on(directory: Path, name: str) -> None:
    (directory / name / "power-button").write_text("pressed\n")


def plug_into_switch(directory: Path) -> None:
    """Move the calling thread into the servers' network."""
    pid, *_ = (_cgroup(directory) / "switch/cgroup.procs").read_text().split()
    with open(f"/proc/{pid}/ns/net") as network:
        syscalls.setns(network.fileno(), syscalls.CLONE_NEWNET)


def _cgroup(directory: Path) -> Path:
    return Path((directory / CGROUP_LIST).read_text().splitlines()[0])
