"""Keeps packages from replacing the programs that kubette has put in the place of dangerous ones.

Each has a local diversion, as `dpkg-divert --local` would add it. So dpkg unpacks a package's `swapon` as
`swapon.distrib`.
"""

import contextlib
import os
from pathlib import Path

from kubette.component_base.installation.programs import OF_INIT
from kubette.machines.disk import programs
from kubette.oci import layers
from kubette.stdx import files

FILE = "var/lib/dpkg/diversions"
_LOCAL = ":"  # This stands where the name of the diverting package would be.
_SUFFIX = ".distrib"
_IN_SBIN = ("swapon", "swapoff", "sysctl", "runlevel", "service", *programs.MODULE_COMMANDS, *programs.POWER_COMMANDS)
_IN_BIN = ("sudo", "lsmod", *programs.SSH_CLIENTS, *OF_INIT)
_PATHS = (*(f"/usr/sbin/{name}" for name in _IN_SBIN), *(f"/usr/bin/{name}" for name in _IN_BIN))


def completed(text: str) -> str:
    """Return dpkg's list of diversions with ours. Each has three lines: the path, its substitute and the owner."""
    taken = set(text.splitlines())
    for path in _PATHS:
        for name, substitute in _spellings(path):
            if taken.isdisjoint((name, substitute)):  # dpkg refuses to work with two diversions of one path.
                text += f"{name}\n{substitute}\n{_LOCAL}\n"
    return text


def add_to_machine(root: Path) -> None:
    """Complete the list of a machine that has its own, and undo what packages have replaced. The machine is off."""
    with contextlib.suppress(OSError):  # Most machines use the cluster's list.
        own = Path(layers.inside(str(root), FILE))
        before = own.read_bytes().decode("latin-1")
        after = completed(before)
        if after != before:
            files.write_atomic(own, after.encode("latin-1"))
    for directory in ("usr/sbin", "usr/bin"):
        with contextlib.suppress(OSError):  # The user may have done anything to the directory.
            _set_aside(root, directory)


def _set_aside(root: Path, directory: str) -> None:
    """Move the programs that a package has unpacked without a diversion. Those of the user stay."""
    own = Path(layers.inside(str(root), directory))
    for name in os.listdir(own):
        path = f"/{directory}/{name}"
        if path not in _PATHS:
            continue
        for listed, substitute in _spellings(path):
            target = own / os.path.basename(substitute)
            if not os.path.lexists(target) and _is_in_own_package(root, listed):
                (own / name).rename(target)
                break


def _spellings(path: str) -> list[tuple[str, str]]:
    """Return both names that a package may have for a program, each with its substitute.

    dpkg does not know that /sbin is /usr/sbin. With only one substitute, it could delete the new file as the old one
    when a package moves its programs.
    """
    return [(path, path + _SUFFIX), (path.removeprefix("/usr"), f"{path}.unmerged{_SUFFIX}")]


def _is_in_own_package(root: Path, path: str) -> bool:
    """Return whether a package that was installed on the machine itself has this file."""
    lists = Path(layers.inside(str(root), "var/lib/dpkg/info")).glob("*.list")
    return any(path.encode() in each.read_bytes().splitlines() for each in lists if each.is_file())
