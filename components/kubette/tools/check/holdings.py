"""Lists what a running machine holds for pods: directories, mounts, cgroups, descriptors, interfaces and rules."""

import contextlib
import os
from collections.abc import Iterator
from pathlib import Path

import psutil

from kubette.oci import store_protocol
from kubette.stdx import nftables
from kubette.tools.chaos import targets
from kubette.tools.check.leftovers import Holdings

_RECORDS = f"{store_protocol.RUNTIME_ROOT}/io.containerd.grpc.v1.cri"
_NODE_PROGRAMS = ("kubelet", "containerd")


def of_machine(disk: Path, init_pid: int) -> Holdings:
    """What cannot be read is left out, because the machine may lose its power meanwhile."""
    things = [
        *(f"the directory /var/lib/kubelet/pods/{name}" for name in _names(f"{disk}/var/lib/kubelet/pods")),
        *(f"the mount {line.split()[4]}" for line in _lines(f"/proc/{init_pid}/mountinfo")),
        *(f"the cgroup {path}" for path in _cgroups(init_pid)),
        *(f"the firewall table {name}" for name in _tables(init_pid)),
        *_descriptors(init_pid),
    ]
    interfaces = [line.partition(":")[0].strip() for line in _lines(f"/proc/{init_pid}/net/dev")]
    # The records are read last, because each is written before the things that belong to it.
    return Holdings(things, interfaces, _names(f"{disk}{_RECORDS}/sandboxes"), _names(f"{disk}{_RECORDS}/containers"))


def _cgroups(init_pid: int) -> Iterator[str]:
    root = f"/proc/{init_pid}/root"
    for line in _lines(f"/proc/{init_pid}/mountinfo"):
        fields = line.split()
        # A machine that has no cgroup of its own sees the host's, which are mounted read-only.
        if " - cgroup" in line and fields[5].startswith("rw"):
            yield from (directory.removeprefix(root) for directory, _, _ in os.walk(root + fields[4]))


def _tables(init_pid: int) -> set[str]:
    try:
        return {table for table, _ in targets.in_network(targets.network_of(init_pid), nftables.read_digests)}
    except OSError:
        return set()


def _descriptors(init_pid: int) -> Iterator[str]:
    holders = {init_pid: "init"}
    with contextlib.suppress(psutil.Error):
        for child in psutil.Process(init_pid).children():
            with contextlib.suppress(psutil.Error):
                if (name := child.name()) in _NODE_PROGRAMS:
                    holders[child.pid] = name
    for pid, name in holders.items():
        for descriptor in _names(f"/proc/{pid}/fd"):
            with contextlib.suppress(OSError):
                yield f"{name}'s descriptor of {os.readlink(f'/proc/{pid}/fd/{descriptor}')}"


def _names(directory: str) -> list[str]:
    try:
        return os.listdir(directory)
    except OSError:
        return []


def _lines(path: str) -> list[str]:
    try:
        return Path(path).read_text(errors="replace").splitlines()
    except OSError:
        return []
