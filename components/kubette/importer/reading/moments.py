"""Chooses the files that describe the cluster. A copy shows one moment, so they must all be of that moment.

A database is a moment, and so is an archive of Velero. All dumps together are one too, unless they contradict each
other, which `merging` notices. Manifests say what someone once wanted, and not what was there. So they are objects
only if there is no moment at all, and otherwise configuration.
"""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field
from typing import NamedTuple

from kubette.api.copies import record
from kubette.api.kinds import KINDS
from kubette.importer.reading import velero
from kubette.importer.reading.contents import ConfigurationFile, Defect, Flaw
from kubette.importer.reading.errors import two_moments
from kubette.importer.reading.gathering import Gathered, Text
from kubette.importer.reading.raw import Dumped, Raw

_RESOURCE_OF_LIST = {kind.list_kind: kind.group_resource for kind in KINDS}
_MAY_BE_EMPTY = (record.BUDGETS, "secrets", "pods", "nodes")  # A cluster can truly have none of these.


class Found(NamedTuple):
    """An object, and where it comes from."""

    source: int  # the position of its input
    file: str
    raw: Raw


@dataclass(slots=True)
class Moment:
    """The chosen objects, and what else the inputs say about them. `Contents` explains the fields."""

    objects: list[Found] = field(default_factory=list, repr=False)
    backups: list[Dumped] = field(default_factory=list, repr=False)  # Velero's records, which tell the release
    listed: set[str] = field(default_factory=set)
    configuration: list[ConfigurationFile] = field(default_factory=list)
    notes: list[str] = field(default_factory=list)
    flaws: list[Flaw] = field(default_factory=list)


def choose(inputs: Sequence[Gathered]) -> Moment:
    """Return the one moment of the inputs. Raises InputError if they have several."""
    names = _names(inputs)
    if len(names) > 1:
        raise two_moments(names[1], f"{names[0]} describes the cluster too")
    moment = Moment()
    has_archive = any(gathered.archives for gathered in inputs)
    for source, gathered in enumerate(inputs):
        moment.notes += gathered.notes
        moment.flaws += gathered.flaws
        for database in gathered.databases:
            moment.objects += [Found(source, database.name, stored) for stored in database.values]
        for archive in gathered.archives:
            _add_archive(moment, source, archive, inputs)
        if not has_archive:
            _add_texts(moment, source, gathered.dumps if names else gathered.manifests)
        _add_configuration(moment, source, [*gathered.configuration, *(gathered.manifests if names else ())])
    if not any(gathered.databases or gathered.archives for gathered in inputs):
        moment.listed.update(_complete_by_hand(inputs))
    return moment


def _complete_by_hand(inputs: Sequence[Gathered]) -> Iterable[str]:
    """Return the resources of which nothing can be missing, because the objects have no original.

    Manifests with Nodes describe a cluster that somebody has made up. Without Nodes, they may be what is left of a
    backup. Objects with a uid, but without the resourceVersion that every API server gives, may be an edited excerpt.
    That is not whole, but its author has chosen its budgets.
    """
    dumps = [text.dump for gathered in inputs for text in gathered.dumps]
    if not dumps:
        manifests = [text.dump for gathered in inputs for text in gathered.manifests]
        has_nodes = any(one.kind == "Node" for dump in manifests for one in dump.objects)
        return _RESOURCE_OF_LIST.values() if has_nodes else ()
    has_versions = any(b'"resourceVersion"' in one.value for dump in dumps for one in dump.objects)
    says_what_it_has = any(dump.listed or dump.list_kinds - {"List"} for dump in dumps)
    return () if has_versions or says_what_it_has else (record.BUDGETS,)


def _names(inputs: Sequence[Gathered]) -> list[str]:
    """Return the name of one file for each moment."""
    names = []
    dumps = []
    for gathered in inputs:
        names += [database.name for database in gathered.databases]
        names += [archive.name for archive in gathered.archives]
        dumps += gathered.dumps
    if any(gathered.archives for gathered in inputs):
        dumps = [text for text in dumps if not _is_backup(text)]
    return [*names, *(text.name for text in dumps[:1])]


def _is_backup(text: Text) -> bool:
    return len(text.dump.objects) == 1 and velero.is_backup(text.dump.objects[0])


def _add_archive(moment: Moment, source: int, archive: velero.Archive, inputs: Sequence[Gathered]) -> None:
    moment.objects += [Found(source, archive.name, one) for one in archive.objects]
    for gathered in inputs:
        texts = (*gathered.configuration, *gathered.dumps, *gathered.manifests)
        moment.backups += [text.dump.objects[0] for text in texts if _is_backup(text)]
    flaws = list(velero.flaws(archive, moment.backups))
    moment.flaws += flaws
    if not flaws:
        moment.listed.update(_MAY_BE_EMPTY)


def _add_texts(moment: Moment, source: int, texts: Sequence[Text]) -> None:
    for text in texts:
        moment.objects += [Found(source, text.name, one) for one in text.dump.objects]
        moment.listed.update(text.dump.listed)
        moment.listed.update(_RESOURCE_OF_LIST[kind] for kind in text.dump.list_kinds if kind in _RESOURCE_OF_LIST)
        if text.dump.omission:
            cause = f"{text.name} is only a part of the cluster: {text.dump.omission}."
            moment.flaws.append(Flaw(Defect.PARTIAL_DUMP, text.name, cause, hides_objects=True))


def _add_configuration(moment: Moment, source: int, texts: Sequence[Text]) -> None:
    moment.configuration += [ConfigurationFile(source, text.path, text.data) for text in texts if text.data.strip()]
    if paths := [text.path for text in texts if text.dump.objects and not _is_backup(text)]:
        which = paths[0] if len(paths) == 1 else f"{len(paths):,} files, such as {paths[0]},"
        moment.notes.append(f"Took {which} for configuration, and not for objects of the cluster.")
