"""Lets the components of an older machine start with the settings that upstream's programs refuse.

Earlier kubettes accepted the flags of all releases, and ran in spite of some problems that stop upstream's programs.
Such a problem is called *tolerable*. The migration of a cluster records which machines rely on either
(`machines/disk/refused_settings.py`). The record names each component's release, so it ends with an upgrade. A new
machine has no record.
"""

import json
import os
from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import NamedTuple

from kubette.component_base import logs, version
from kubette.component_base.cli.flags import Notice
from kubette.component_base.installation import foreign_program
from kubette.component_base.upstream import known_flags

log = logs.logger(__name__)

# The containers of the cluster's own images see this directory too.
DIRECTORY = Path("/var/lib/kubette/accepted-settings")
RECORD = DIRECTORY / "record.json"
TOLERABLE_PROBLEMS = "tolerable-problems"


class Setting(NamedTuple):
    """What a release such as `3.7.0` refuses. The name is one of `known_flags.lacking`, or `TOLERABLE_PROBLEMS`."""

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


def names_in(record: Iterable[Setting], program: str, release: str) -> set[str]:
    numbers = foreign_program.release_of(release)
    own = [each for each in record if each.program == program]
    return {each.name for each in own if foreign_program.release_of(each.release) == numbers}


def is_unit() -> bool:
    """Return whether this process runs outside of an image. It may then have the flags that courses show in units."""
    return version.VARIABLE not in os.environ


def refused_here(program: str) -> set[str]:
    """Return the flags that this process must refuse as a program of Kubernetes."""
    flags = refused(program, version.git_version())
    return flags - known_flags.long_gone(program) if is_unit() else flags


def refused(program: str, release: str) -> set[str]:
    """Return the flags that a program must refuse as this release. Without a release, it refuses none."""
    return known_flags.lacking(program, foreign_program.release_of(release)) - _accepted(program, release)


def unless_accepted(program: str, tolerable: Iterable[str], release: str = "") -> list[str]:
    """Return the tolerable problems that must stop this process. On a machine that accepts them, log them instead.

    The release is that of Kubernetes unless one is given.
    """
    problems = list(tolerable)
    if not problems or TOLERABLE_PROBLEMS not in _accepted(program, release or version.git_version()):
        return problems
    for problem in problems:
        log.warning("Accepted a setting until the next upgrade", err=problem)
    return []


def _accepted(program: str, release: str) -> set[str]:
    try:
        record = from_text(RECORD.read_text(errors="replace"))
    except OSError:
        return set()
    return names_in(record or (), program, release)


def notices(program: str, release: str, given: Iterable[str]) -> Iterator[Notice]:
    """Yield a line for the log about each given flag with which upstream's program would not start."""
    for name in sorted(known_flags.lacking(program, foreign_program.release_of(release)).intersection(given)):
        error = f"flag provided but not defined: -{name}" if program == "etcd" else f"unknown flag: --{name}"
        reason = f"the real {program} {release} stops with: {error}"
        yield Notice("Accepted a flag that this release does not have", f"--{name}", reason)
