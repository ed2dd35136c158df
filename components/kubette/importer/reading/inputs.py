"""Reads the inputs of `kubette up --from` into the objects of one cluster."""

from collections.abc import Sequence

from kubette.api import releases
from kubette.importer.reading import found_release, gathering, limits, moments, preparation, unpacking
from kubette.importer.reading.contents import Contents, EncryptionConfiguration, LeftOut
from kubette.importer.reading.errors import InputError, unreadable
from kubette.importer.reading.gathering import Gathered
from kubette.importer.reading.merging import Merger
from kubette.stdx.printable import printable


def read(
    paths: Sequence[str],
    release: releases.Release | None = None,
    *,
    needs_objects: bool = True,
    encryption_configurations: Sequence[EncryptionConfiguration] = (),
) -> Contents:
    """Read all inputs, for `release` or else for the release that they show. Raises InputError.

    Without `needs_objects`, the inputs may have nothing but configuration.
    `encryption_configurations` are tried in addition to those among the inputs.
    """
    budget = limits.Budget()
    inputs = [gathering.gather(path, budget) for path in paths]
    encryption = list(encryption_configurations)
    for gathered in inputs:
        encryption += gathered.encryption_configurations
    _decrypt(inputs, encryption)
    moment = moments.choose(inputs)
    version, evidence = found_release.find([*(one.raw for one in moment.objects), *moment.backups])
    release = release or found_release.nearest(version)
    preparer = preparation.Preparer(release)
    has_database = any(gathered.databases for gathered in inputs)
    contents = Contents(
        release,
        preparer.prepare_object,
        flaws=moment.flaws,
        listed=moment.listed,
        configuration=moment.configuration,
        encryption_configurations=encryption,
        notes=[printable(note) for note in moment.notes],
        is_whole=has_database and not any(flaw.hides_objects for flaw in moment.flaws),
        found_release=version,
        release_evidence=evidence,
    )
    merger = Merger(contents, preparer)
    merger.add([one for one in moment.objects if preparation.is_definition(one.raw)])
    for definition in contents.of(preparation.DEFINITIONS):
        preparer.learn(definition.object())
    merger.add([one for one in moment.objects if not preparation.is_definition(one.raw)])
    merger.complete_services()
    merger.write_account(inputs)
    if not contents.entries and (needs_objects or contents.left_out or not contents.configuration):
        raise _nothing_to_copy(inputs, contents.left_out)
    return contents


def _decrypt(inputs: Sequence[Gathered], configurations: Sequence[EncryptionConfiguration]) -> None:
    """Decrypt the databases. Raises InputError."""
    if not configurations:
        return
    from kubette.importer.reading import decryption

    keys = []
    for configuration in configurations:
        keys += decryption.keys_of(configuration.file_name, configuration.document)
    for gathered in inputs:
        for database in gathered.databases:
            database.values = decryption.decrypted(database.values, keys)


def _nothing_to_copy(inputs: Sequence[Gathered], left_out: Sequence[LeftOut]) -> InputError:
    names = ", ".join(unpacking.shown_name(gathered.path) for gathered in inputs)
    if left_out:
        first = left_out[0]
        return unreadable(names, f"none of the objects can be used; {first.resource} {first.name}: {first.detail}")
    if all(gathered.configuration and not gathered.dumps for gathered in inputs):
        return unreadable(names, "there is only configuration; add the cluster's database or a dump with --from")
    return unreadable(names, "there are no Kubernetes objects to copy")
