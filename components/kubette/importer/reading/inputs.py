"""Reads the inputs of `kubette up --from` into the objects of one cluster."""

import functools
from collections.abc import Callable, Sequence

from kubette.api import releases
from kubette.importer.reading import found_release, gathering, limits, preparation, unpacking
from kubette.importer.reading.contents import Contents, LeftOut
from kubette.importer.reading.errors import InputError, unreadable
from kubette.importer.reading.gathering import Gathered
from kubette.importer.reading.merging import Found, Merger
from kubette.importer.reading.raw import Stored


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
    merger = Merger(contents, preparer)
    merger.add([(position, one) for position, one in found if preparation.is_definition(one)])
    for definition in contents.of(preparation.DEFINITIONS):
        preparer.learn(definition.object())
    merger.add([(position, one) for position, one in found if not preparation.is_definition(one)])
    merger.complete_services()
    merger.write_account(inputs)
    if not contents.entries:
        raise _nothing_to_copy(inputs, contents.left_out)
    return contents


def _in_order(inputs: Sequence[Gathered]) -> list[Found]:
    """Return all objects in the order in which they replace each other. Those of the snapshot come first."""
    decrypted = _decrypter(inputs)
    found: list[Found] = []
    first_name = ""
    for position, gathered in enumerate(inputs):
        for name, snapshot in gathered.snapshots:
            if first_name:
                raise unreadable(name, f"a copy is made from one etcd snapshot, and {first_name} is one too")
            first_name = name
            found += [(position, stored) for stored in decrypted(snapshot.values)]
    for position, gathered in enumerate(inputs):
        found += [(position, dumped) for dumped in gathered.objects]
    return found


def _decrypter(inputs: Sequence[Gathered]) -> Callable[[Sequence[Stored]], list[Stored]]:
    """Return a function that decrypts with the keys of all inputs. Raises InputError."""
    if not any(gathered.encryption_configurations for gathered in inputs):
        return list
    from kubette.importer.reading import decryption

    keys = []
    for gathered in inputs:
        for name, document in gathered.encryption_configurations:
            keys += decryption.keys_of(name, document)
    return functools.partial(decryption.decrypted, keys=keys)


def _nothing_to_copy(inputs: Sequence[Gathered], left_out: Sequence[LeftOut]) -> InputError:
    names = ", ".join(unpacking.shown_name(gathered.path) for gathered in inputs)
    if left_out:
        first = left_out[0]
        return unreadable(names, f"none of the objects can be used; {first.resource} {first.name}: {first.detail}")
    if all(gathered.description == "an encryption configuration" for gathered in inputs):
        return unreadable(names, "an encryption configuration holds no objects; add the etcd snapshot with --from")
    return unreadable(names, "there are no Kubernetes objects to copy")
