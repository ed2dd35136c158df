"""Pure: a backup of Velero, which is an archive of objects and a Backup object that says how it went.

The archive alone cannot show that it is whole. The Backup has the filters, the outcome and the number of objects.
It is the file `velero-backup.json` beside the archive, or what `velero backup get NAME -o json` prints.
"""

import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from typing import NamedTuple

import orjson

from kubette.apimachinery.objects import Object
from kubette.importer.reading.contents import Defect, Flaw
from kubette.importer.reading.raw import Dumped

# Velero's pkg/archive/filesystem.go: resources/RESOURCE/[VERSION/](cluster|namespaces/NAMESPACE)/NAME.json
_PATH = re.compile(r"(.*)/resources/([^/]+)/(?:(v\d[^/]*)/)?((?:cluster|namespaces/[^/]+)/[^/]+)\.json")
_PREFERRED = "-preferredversion"
_SELECTORS = ("labelSelector", "orLabelSelectors")
_SCOPES = ("Namespaces", "Resources", "ClusterScopedResources", "NamespaceScopedResources")
# Velero adds these to the exclusions of every backup (pkg/controller/backup_controller.go).
_ALWAYS_EXCLUDED = ("volumesnapshots.snapshot.storage.k8s.io", "volumesnapshotcontents.snapshot.storage.k8s.io")


class Place(NamedTuple):
    """Where a file lies in an archive."""

    root: str
    resource: str
    version: str | None
    item: str  # such as `namespaces/shop/web`


@dataclass(slots=True)
class Archive:
    """The objects of one backup. Velero saves each of them twice, and on request in every version too."""

    name: str
    preferred: dict[tuple[str, str], Dumped] = field(default_factory=dict, repr=False)  # by resource and item
    others: dict[tuple[str, str], Dumped] = field(default_factory=dict, repr=False)
    contradicted: list[str] = field(default_factory=list)  # the items whose two files differ

    def add(self, place: Place, obj: Dumped) -> None:
        key = (place.resource, place.item)
        if place.version and not place.version.endswith(_PREFERRED):
            self.others[key] = obj
        elif self.preferred.setdefault(key, obj) != obj:
            self.contradicted.append(f"{place.resource}/{place.item}")

    @property
    def objects(self) -> list[Dumped]:
        return list((self.others | self.preferred).values())


def place_of(name: str) -> Place | None:
    found = _PATH.fullmatch(name)
    return Place(*found.groups()) if found else None


def is_backup(obj: Dumped) -> bool:
    return obj.kind == "Backup" and obj.api_version.startswith("velero.io/")


def flaws(archive: Archive, backups: Sequence[Dumped]) -> Iterator[Flaw]:
    """Yield what speaks against an archive. `backups` are the Backup objects that were given with it."""
    name = archive.name
    if archive.contradicted:
        cause = f"{name} is damaged: its two files of {archive.contradicted[0]} differ."
        yield Flaw(Defect.DAMAGED_BACKUP, name, cause)
    if len(backups) != 1:
        cause = f"Nothing says whether Velero has finished {name}, or what it was told to leave out."
        yield Flaw(Defect.UNKNOWN_OUTCOME, name, cause)
        return
    backup = orjson.loads(backups[0].value)
    spec = _part(backup, "spec")
    if filters := list(_filters(spec)):
        cause = f"Velero has saved only a part of the cluster ({', '.join(filters)})."
        yield Flaw(Defect.FILTERED_BACKUP, name, cause, hides_objects=any(one in filters for one in _SELECTORS))
    if flaw := _of_status(archive, _part(backup, "status")):
        yield flaw


def _part(obj: Object, name: str) -> Object:
    """Return a field of an object that nothing has checked, if that field is a mapping."""
    value = obj.get(name)
    return value if isinstance(value, dict) else {}


def _filters(spec: Object) -> Iterator[str]:
    for scope in _SCOPES:
        if spec.get(f"included{scope}") not in (None, [], ["*"]):
            yield f"included{scope}"
        excluded = spec.get(f"excluded{scope}") or []
        if not isinstance(excluded, list) or any(one not in _ALWAYS_EXCLUDED for one in excluded):
            yield f"excluded{scope}"
    yield from filter(spec.get, _SELECTORS)
    # With any such exclusion, Velero saves only the kinds that are named (pkg/util/collections/includes_excludes.go).
    # Velero 1.17 adds an exclusion by itself, so its default backup has neither nodes nor cluster roles.
    names_none = spec.get("excludedClusterScopedResources") and not spec.get("includedClusterScopedResources")
    if names_none or spec.get("includeClusterResources") is False:
        yield "without cluster-scoped resources"


def _of_status(archive: Archive, status: Object) -> Flaw | None:
    phase = status.get("phase") or "New"
    errors = status.get("errors") or 0
    if phase != "Completed" or errors:
        cause = f"Velero says that the backup is {phase}, with {errors} {'error' if errors == 1 else 'errors'}."
        return Flaw(Defect.FAILED_BACKUP, archive.name, cause, hides_objects=True)
    saved = _part(status, "progress").get("itemsBackedUp")
    if not isinstance(saved, int):
        return Flaw(Defect.UNKNOWN_OUTCOME, archive.name, "Velero's Backup does not say how many objects it has.")
    found = len(archive.objects)
    # An operation, such as moving a volume's data, adds its own objects after Velero has counted.
    if found < saved or (found > saved and not status.get("backupItemOperationsAttempted")):
        cause = f"Velero has saved {saved:,} objects, but {archive.name} has {found:,}."
        return Flaw(Defect.DAMAGED_BACKUP, archive.name, cause, hides_objects=True)
    return None
