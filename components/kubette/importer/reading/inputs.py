"""Reads the inputs of `kubette up --from` into the objects of one cluster."""

from collections import Counter
from collections.abc import Sequence

from kubette.api import releases
from kubette.apimachinery import meta
from kubette.importer.reading import found_release, gathering, limits, preparation, unpacking, workers
from kubette.importer.reading.contents import Contents, Entry, LeftOut, Source
from kubette.importer.reading.errors import InputError, unreadable
from kubette.importer.reading.gathering import Gathered
from kubette.importer.reading.raw import Raw, Stored
from kubette.stdx._printable import one_line

_Found = tuple[int, Raw]  # with the position of its input


def read(paths: Sequence[str], release: releases.Release | None = None) -> Contents:
    """Read all inputs, for `release` or else for the release that they show. Raises InputError."""
    budget = limits.Budget()
    inputs = [gathering.gather(path, budget) for path in paths]
    found = _in_order(inputs)
    version, evidence = found_release.find([one for _, one in found])
    release = release or found_release.nearest(version)
    preparer = preparation.Preparer(release)
    contents = Contents(release, preparer.prepare_object, found_release=version, release_evidence=evidence)
    contents.is_whole = any(gathered.snapshots for gathered in inputs)
    merger = _Merger(contents, preparer)
    merger.add([one for one in found if preparation.is_definition(one[1])])
    for definition in contents.of(preparation.DEFINITIONS):
        preparer.learn(definition.object())
    merger.add([one for one in found if not preparation.is_definition(one[1])])
    merger.finish(inputs)
    if not contents.entries:
        raise _nothing_to_copy(inputs, contents.left_out)
    return contents


def _in_order(inputs: Sequence[Gathered]) -> list[_Found]:
    """Return all objects in the order in which they replace each other. Those of the snapshot come first."""
    found: list[_Found] = []
    first_name = ""
    for position, gathered in enumerate(inputs):
        for name, snapshot in gathered.snapshots:
            if first_name:
                raise unreadable(name, f"a copy is made from one etcd snapshot, and {first_name} is one too")
            first_name = name
            found += [(position, stored) for stored in _decrypted(snapshot.values, inputs)]
    if not first_name:
        _decrypted([], inputs)  # A broken configuration is an error, even if nothing needs its keys.
    for position, gathered in enumerate(inputs):
        found += [(position, dumped) for dumped in gathered.objects]
    return found


def _decrypted(values: list[Stored], inputs: Sequence[Gathered]) -> list[Stored]:
    if not any(gathered.encryption_configurations for gathered in inputs):
        return values
    from kubette.importer.reading import decryption

    keys = []
    for gathered in inputs:
        for name, document in gathered.encryption_configurations:
            keys += decryption.keys_of(name, document)
    return decryption.decrypted(values, keys)


class _Merger:
    """Prepares objects and enters them into the contents. A later object replaces an earlier one of the same name."""

    def __init__(self, contents: Contents, preparer: preparation.Preparer) -> None:
        self._contents = contents
        self._preparer = preparer
        self._origins: dict[bytes, int] = {}  # the position of each entry's input
        self._left_out: dict[tuple[str, str], LeftOut] = {}  # by resource and name
        self._recreated: dict[str, None] = {}  # the names of objects that were given with different uids

    def add(self, found: Sequence[_Found]) -> None:
        results = workers.mapped(self._preparer.prepare, [one for _, one in found])
        for (position, _), prepared in zip(found, results, strict=True):
            if isinstance(prepared, LeftOut):
                self._left_out[prepared.resource, prepared.name] = prepared
            elif prepared is not None:
                self._enter(position, *prepared)

    def _enter(self, position: int, key: bytes, entry: Entry) -> None:
        name = f"{entry.namespace}/{entry.name}" if entry.namespace else entry.name
        earlier = self._contents.entries.get(key)
        if earlier is not None and earlier.value != entry.value:
            if meta.uid(earlier.object()) != meta.uid(entry.object()):
                self._recreated[f"{entry.resource} {name}"] = None
        self._contents.entries[key] = entry
        self._origins[key] = position
        self._left_out.pop((entry.resource, name), None)  # A dump may supply a Secret that could not be decrypted.

    def finish(self, inputs: Sequence[Gathered]) -> None:
        contents = self._contents
        counts = Counter(self._origins.values())
        for position, gathered in enumerate(inputs):
            contents.sources.append(Source(gathered.path, gathered.description, counts[position]))
            contents.notes += map(one_line, gathered.notes)
        contents.left_out += self._left_out.values()
        if any(gathered.is_velero for gathered in inputs):
            # The file beside a backup's archive describes the backup, and is not one of its objects.
            contents.left_out = [one for one in contents.left_out if one.resource != "backups.velero.io"]
        if self._recreated:
            first = next(iter(self._recreated))
            which = first if len(self._recreated) == 1 else f"{len(self._recreated):,} objects, such as {first},"
            contents.notes.append(one_line(f"The inputs have {which} with different uids. The later one was taken."))


def _nothing_to_copy(inputs: Sequence[Gathered], left_out: Sequence[LeftOut]) -> InputError:
    names = ", ".join(unpacking.shown_name(gathered.path) for gathered in inputs)
    if left_out:
        first = left_out[0]
        return unreadable(names, f"none of the objects can be used; {first.resource} {first.name}: {first.detail}")
    if all(gathered.description == "an encryption configuration" for gathered in inputs):
        return unreadable(names, "an encryption configuration holds no objects; add the etcd snapshot with --from")
    return unreadable(names, "there are no Kubernetes objects to copy")
