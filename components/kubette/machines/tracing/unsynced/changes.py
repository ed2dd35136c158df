"""Pure: the changes of names and attributes that no commit has made durable.

They are undone by their paths, from the newest to the oldest. If one of them must be kept, it takes along all earlier
ones on the same path, above it or below it. So the remaining changes never depend on a later one that was kept.
"""

import collections
import math
import posixpath
import stat
from collections.abc import Iterable, Iterator, Sequence
from typing import NamedTuple

Key = tuple[str, str | int]


class Entry(NamedTuple):
    """What a name stands for."""

    inode: int
    mode: int
    uid: int
    gid: int
    is_whiteout: bool = False  # It hides a file of an overlay's lower layer.

    @property
    def is_directory(self) -> bool:
        return stat.S_ISDIR(self.mode)


class Step(NamedTuple):
    """What a call has done to one path."""

    path: str
    before: Entry | None
    after: Entry | None


class Remains(NamedTuple):
    """What it takes to bring back an entry: a link to a removed file, or else the attributes that `Entry` lacks."""

    link: str = ""
    size: int = 0
    attributes: tuple[tuple[str, bytes], ...] = ()  # the extended ones
    times_ns: tuple[int, int] | None = None  # of the last access and the last change
    flags: int = 0


class Change(NamedTuple):
    """The effect of one call. A rename has two steps, with its target last. `remains` belong to the last step."""

    number: int
    steps: tuple[Step, ...]
    remains: Remains = Remains()


def is_same_file(one: Entry | None, other: Entry | None) -> bool:
    return one is not None and other is not None and one.inode == other.inode


def is_present(entry: Entry | None) -> bool:
    return entry is not None and not entry.is_whiteout


class Pending:
    """The changes that are not durable. Each `take_` method removes some and returns them."""

    def __init__(self) -> None:
        self._changes: dict[int, Change] = {}
        self._index: dict[Key, set[int]] = collections.defaultdict(set)

    def __len__(self) -> int:
        return len(self._changes)

    def add(self, change: Change) -> None:
        self._changes[change.number] = change
        for key in _keys_of(change):
            self._index[key].add(change.number)

    def take_newest(self) -> Change:
        return self._take(next(reversed(self._changes)))

    def take_all(self) -> list[Change]:
        return [self._take(number) for number in list(self._changes)]

    def concerns(self, path: str, inode: int) -> bool:
        """Return whether there is a change of this file, or of an entry of this directory."""
        return ("inode", inode) in self._index or ("in", path) in self._index

    def take_related(self, paths: Iterable[str]) -> list[Change]:
        """Take the changes that must be kept if a later change of these paths is."""
        return self._take_with_earlier(_keys_related_to(paths))

    def take_short_lived(self, path: str) -> list[Change]:
        """Take the changes of a file that has come and gone, such as a lock or a journal. They cancel each other."""
        numbers = sorted(self._index.get(("at", path), ()))[-2:]
        if len(numbers) < 2 or ("below", path) in self._index:
            return []
        creation, removal = (self._changes[number].steps for number in numbers)
        entry = creation[0].after
        if creation != (Step(path, None, entry),) or removal != (Step(path, entry, None),):
            return []
        return [self._take(number) for number in numbers]

    def _take_with_earlier(self, keys: Iterable[Key]) -> list[Change]:
        taken = []
        searches = [(key, math.inf) for key in keys]
        while searches:
            key, limit = searches.pop()
            for number in [each for each in self._index.get(key, ()) if each < limit]:
                change = self._take(number)
                taken.append(change)
                related = _keys_related_to(step.path for step in change.steps)
                searches += [(each, number) for each in related]
        return taken

    def _take(self, number: int) -> Change:
        change = self._changes.pop(number)
        for key in _keys_of(change):
            self._index[key].remove(number)
            if not self._index[key]:
                del self._index[key]
        return change


def describe(undone: Sequence[Change]) -> list[tuple[Step, str]]:
    """Sum up changes, the newest first, into one step for each path. Each comes with the words for a proof."""
    steps: dict[str, Step] = {}
    for change in undone:
        for step in change.steps:
            steps[step.path] = steps.get(step.path, step)._replace(before=step.before)
    former_paths = {step.before.inode: step.path for step in steps.values() if step.before}
    surviving = {step.after.inode for step in steps.values() if step.after}
    retouched = {change.steps[-1].path for change in undone if change.remains.times_ns}
    described = []
    for step in steps.values():
        if step.before == step.after:
            if step.after and step.path in retouched:
                described.append((step, "its new times or attributes"))
        elif step.after is None or step.after.is_whiteout:
            # A rename is described at its target.
            if step.before is None or step.before.inode not in surviving:
                described.append((step, "its deletion"))
        elif is_same_file(step.before, step.after):
            described.append((step, "its new mode or owner"))
        elif step.after.inode in former_paths:
            described.append((step, f"its rename from {former_paths[step.after.inode]}"))
        else:
            described.append((step, "its replacement" if is_present(step.before) else "its creation"))
    return described


def _keys_of(change: Change) -> set[Key]:
    keys: set[Key] = set()
    for step in change.steps:
        keys |= {("at", step.path), ("in", posixpath.dirname(step.path))}
        keys |= {("below", folder) for folder in folders_above(step.path)}
        keys |= {("inode", entry.inode) for entry in (step.before, step.after) if entry and not entry.is_directory}
    return keys


def _keys_related_to(paths: Iterable[str]) -> list[Key]:
    keys: list[Key] = []
    for path in paths:
        keys += [("at", path), ("below", path)]
        keys += [("at", folder) for folder in folders_above(path)]
    return keys


def folders_above(path: str) -> Iterator[str]:
    while path := path.rpartition("/")[0]:
        yield path
