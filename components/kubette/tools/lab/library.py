"""Finds exercises: kubette's course, in the order of `course.txt`, its outages, and those in a teacher's files."""

import contextlib
import dataclasses
import functools
import os
import re
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import yaml

from kubette.cluster.errors import CommandError
from kubette.stdx import go_yaml, input_files, look_alikes, system_errors
from kubette.stdx.printable import multiline, prefixed, printable
from kubette.tools.lab import exercise, killercoda, outage_list
from kubette.tools.lab.exercise import Exercise

_OWN = Path(__file__).parent
_SUFFIXES = (".yaml", ".yml")


@dataclasses.dataclass(frozen=True, slots=True)
class Source:
    """An exercise as it is stored. A scenario has one document for each step, and any other exercise has one in all.

    `key` is what `kubette lab start` takes, which is the name of one of ours, or an absolute path.
    """

    key: str
    name: str
    documents: list[dict[str, Any]]
    is_scenario: bool = False
    backend: str = ""  # This is a scenario's `imageid`.

    @property
    def is_own(self) -> bool:
        return self.key == self.name

    @property
    def is_outage(self) -> bool:
        return self.key in outage_list.names()

    def is_graded(self, step: int) -> bool:
        return not self.is_scenario or self.documents[step]["check"][0]["run"] != killercoda.NO_CHECK

    def exercise(self, step: int = 0) -> Exercise:
        return exercise.parse(self.name, self.documents[step])


@functools.cache
def helpers() -> str:
    return (_OWN / "helpers.sh").read_text()


def names() -> list[str]:
    return (_OWN / "course.txt").read_text().split()


@functools.cache
def own(name: str) -> Source:
    directory = outage_list.DIRECTORY if name in outage_list.names() else _OWN / "exercises"
    text = (directory / f"{name}.yaml").read_bytes()
    return Source(name, name, [yaml.load(text, getattr(yaml, "CSafeLoader", yaml.SafeLoader))])


def outages() -> list[Source]:
    return [own(name) for name in outage_list.names()]


def load() -> dict[str, Exercise]:
    """Load kubette's exercises, keyed by name, in the order of the course."""
    return {name: own(name).exercise() for name in names()}


def find(wanted: str) -> tuple[list[Source], list[str]]:
    """Return the exercises that a name or a path stands for, or our whole course. Raises CommandError if there is none.

    The second list has the errors of those files in a directory that cannot be used.
    """
    if not wanted:
        return [own(name) for name in names()], []
    known = [*names(), *outage_list.names()]
    if wanted in known:
        return [own(wanted)], []
    if "/" not in wanted and not wanted.endswith(_SUFFIXES) and not os.path.exists(wanted):
        raise CommandError(exercise.unknown(wanted, known))
    sources = []
    errors: list[str] = []
    for path in _candidates(Path(os.path.realpath(wanted)), errors):
        try:
            sources.append(_read(path))
        except CommandError as error:
            errors.append(str(error))
    if not sources:
        raise CommandError(printable(*errors) or f"{wanted} has no exercise: expected YAML files or {killercoda.INDEX}")
    return sources, errors


def _candidates(path: Path, errors: list[str]) -> list[Path]:
    if path.name == killercoda.INDEX:
        return [path.parent]
    if path.name == killercoda.STRUCTURE:
        path = path.parent
    if not path.is_dir():
        return [path]
    found = []
    seen = set()  # Courses may share a scenario, or list each other.
    waiting = [path]
    while waiting:
        entry = waiting.pop()
        if entry in seen:
            continue
        seen.add(entry)
        if not os.path.isdir(entry) or _is_scenario(entry):
            found.append(entry)
        try:
            with _reading(entry):
                waiting += reversed(_entries(entry, path))
        except CommandError as error:
            errors.append(str(error))
    return found


def _entries(directory: Path, top: Path) -> list[Path]:
    """Return what is directly in a course, in its order. `top` is the directory that the user has named."""
    if not directory.is_dir():
        return []
    if (directory / killercoda.STRUCTURE).exists():
        listed = [Path(os.path.realpath(directory / item)) for item in killercoda.items(directory)]
        for entry in listed:
            if entry.exists() and not entry.is_dir():
                raise ValueError(f"{killercoda.STRUCTURE} lists {entry}, which is not a directory")
        return listed
    if not directory.is_relative_to(top):  # A course may borrow a scenario, but must not make us search the host.
        if _is_scenario(directory):
            return []
        raise ValueError(f"it is outside {top}, and has no {killercoda.INDEX}")
    # The YAML files of a scenario are manifests.
    has_exercises = directory == top and not _is_scenario(directory)
    entries = []
    for entry in directory.glob("[!.]*"):
        is_course = entry.is_dir() and not entry.is_symlink() and entry.name != killercoda.ASSETS
        if is_course or (has_exercises and entry.suffix in _SUFFIXES):
            entries.append(entry)
    return sorted(entries, key=_natural_order)


def _is_scenario(directory: Path) -> bool:
    return os.path.exists(directory / killercoda.INDEX)


def _natural_order(path: Path) -> str:
    """Return a key by which 2-pods comes before 10-nodes."""
    return re.sub(r"\d+", lambda number: number[0].zfill(10), str(path))


@contextlib.contextmanager
def _reading(path: Path) -> Iterator[None]:
    try:
        yield
    except OSError as error:
        raise CommandError(f"cannot read {error.filename or path}: {system_errors.cause(error)}") from None
    except (go_yaml.YamlError, ValueError) as error:
        raise CommandError(prefixed(f"cannot read {path}: ", multiline(str(error)))) from None


def _read(path: Path) -> Source:
    with _reading(path):
        if not path.is_dir():
            documents = look_alikes.parse(input_files.read(path), functools.partial(_documents, path))
            return Source(str(path), path.stem, documents)
        backend = killercoda.backend(path)
        source = Source(str(path), path.name, killercoda.read(path), is_scenario=True, backend=backend)
        for document in source.documents:
            _check(path, document)
        return source


def _documents(path: Path, content: str | bytes) -> list[Any]:
    """Return the documents of an exercise's file. Raises ValueError."""
    documents = go_yaml.load_all(content, strict=True)
    if len(documents) != 1:
        raise ValueError(f"it must have one YAML document, and has {len(documents)}")
    _check(path, documents[0])
    return documents


def _check(path: Path, document: object) -> None:
    """Raise ValueError for a wrong exercise, without the path that `_reading` adds."""
    try:
        exercise.parse(str(path), document)
    except ValueError as error:
        raise ValueError(str(error).removeprefix(f"{path}: ")) from None
