"""Decides which settings of other releases a component refuses, and which it still accepts on this machine.

Our programs declare the flags of all releases, and earlier kubettes accepted them all. A cluster that has such a flag
must still start, and so must a new cluster from the same configuration file. So kubette makes a record of them once
for each machine, when it has set the machine up or first boots an older one (`cluster/removed_settings.py`).

The record names each component's release. So a setting that is typed in later is refused, and so is a recorded one
after an upgrade. Until a machine has its record, nothing is refused.
"""

import json
import os
from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import NamedTuple

from kubette.component_base import feature_gates, version
from kubette.component_base.cli.flags import Notice
from kubette.component_base.installation import foreign_program, replacement
from kubette.component_base.upstream import known_flags

# The containers of the cluster's own images see this directory too.
DIRECTORY = Path("/var/lib/kubette/accepted-settings")
RECORD = DIRECTORY / "record.json"


class Setting(NamedTuple):
    """A setting that a release such as `3.7.0` lacks. The name is one that `lacking` returns."""

    program: str
    release: str
    name: str


def to_text(settings: Iterable[Setting]) -> str:
    return json.dumps([setting._asdict() for setting in sorted(settings)]) + "\n"


def from_text(text: str) -> set[Setting] | None:
    """Return the settings of a record, or None if the text is no record."""
    try:
        return {Setting(**fields) for fields in json.loads(text)}
    except (ValueError, TypeError):
        return None


def lacking(program: str, release: str) -> set[str]:
    """Return the settings that only other releases of a program take. Only the kubelet ever took such gates."""
    numbers = foreign_program.release_of(release)
    gates = feature_gates.lacking(release) if program == "kubelet" and numbers else set()
    return known_flags.lacking(program, numbers) | gates


def refused_here(program: str) -> set[str]:
    """Return the settings that this process must refuse as a program of Kubernetes."""
    if release := os.environ.get(version.VARIABLE):
        return refused(program, release)
    if not replacement.DIRECTORY.exists():
        return set()
    # The units that courses show have flags that were removed long ago.
    return refused(program, version.git_version()) - known_flags.long_gone(program)


def refused(program: str, release: str) -> set[str]:
    """Return the settings that a program must refuse as this release. Without a release, it refuses none."""
    numbers = foreign_program.release_of(release)
    if not replacement.DIRECTORY.exists():  # Only a machine has that directory.
        return lacking(program, release)
    try:
        record = from_text(RECORD.read_text(errors="replace"))
    except OSError:
        record = None
    if record is None:
        return set()
    own = [each for each in record if each.program == program and foreign_program.release_of(each.release) == numbers]
    return lacking(program, release).difference(each.name for each in own)


def notices(program: str, release: str, given: Iterable[str]) -> Iterator[Notice]:
    """Yield a line for the log about each given flag with which upstream's program would not start."""
    for name in sorted(known_flags.lacking(program, foreign_program.release_of(release)).intersection(given)):
        error = f"flag provided but not defined: -{name}" if program == "etcd" else f"unknown flag: --{name}"
        reason = f"the real {program} {release} stops with: {error}"
        yield Notice("Accepted a flag that this release does not have", f"--{name}", reason)
