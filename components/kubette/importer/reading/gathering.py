"""Collects the objects and keys of one input, and says what kind of input it is."""

import re
from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from kubette.importer.reading import cluster_info, dumps, limits, unpacking
from kubette.importer.reading.errors import unreadable
from kubette.importer.reading.raw import Dumped
from kubette.importer.reading.unpacking import File, Form

if TYPE_CHECKING:
    from kubette.importer.reading.snapshots import Snapshot

# Velero's pkg/archive/filesystem.go: resources/RESOURCE/[VERSION/](cluster|namespaces/NAMESPACE)/NAME.json
_VELERO_PATH = re.compile(r"(.*/resources/[^/]+)/(?:(v\d[^/]*)/)?((?:cluster|namespaces/[^/]+)/[^/]+\.json)")
_VELERO_PREFERRED = "-preferredversion"
_NAMES_SHOWN_MAX = 3
_NO_CREDENTIALS = "it is a kubeconfig, and kubette takes no credentials; docs/copy.md shows how to dump the cluster"
_RECODED = (
    "it is a binary file that was saved as text, as PowerShell's `>` does, and that cannot be undone; "
    "copy the original again without a redirection"
)
_UNKNOWN = "it is not an etcd snapshot, an encryption configuration, or Kubernetes objects in YAML or JSON"


@dataclass(slots=True)
class Gathered:
    """What one input holds. Snapshots and configurations come with the names of their files."""

    path: str
    snapshots: list[tuple[str, "Snapshot"]] = field(default_factory=list, repr=False)
    encryption_configurations: list[tuple[str, object]] = field(default_factory=list, repr=False)
    objects: list[Dumped] = field(default_factory=list, repr=False)
    notes: list[str] = field(default_factory=list)
    is_velero: bool = False
    list_kinds: set[str] = field(default_factory=set)

    @property
    def description(self) -> str:
        parts = []
        for _, snapshot in self.snapshots:
            parts.append("an etcd snapshot" if snapshot.has_hash else "an etcd database")
        if self.is_velero:
            parts.append("a Velero backup")
        elif cluster_info.is_dump(self.list_kinds):
            parts.append("a cluster-info dump")
        elif self.objects or self.list_kinds:
            parts.append("a dump of objects")
        if self.encryption_configurations:
            parts.append("an encryption configuration")
        return " and ".join(parts)


def gather(path: str, budget: limits.Budget) -> Gathered:
    """Read one input. Raises InputError."""
    return _Gatherer(path, budget).run()


class _Gatherer:
    """Sorts the files of one input."""

    def __init__(self, path: str, budget: limits.Budget) -> None:
        self._budget = budget
        self._name = unpacking.shown_name(path)
        self._gathered = Gathered(path)
        self._unrelated: list[str] = []
        self._special: list[str] = []
        self._kubeconfigs: list[str] = []
        self._other_documents = 0
        # Velero saves each object twice, and on request in every version. This has the best copy of each.
        self._velero: dict[tuple[str, str], list[Dumped]] = {}

    def run(self) -> Gathered:
        gathered = self._gathered
        for file in unpacking.files(gathered.path, self._budget):
            self._add(file)
        for objects in self._velero.values():
            gathered.objects += objects
        gathered.is_velero = bool(self._velero)
        if gathered.is_velero:  # This file has the version of Velero's format.
            self._unrelated = [name for name in self._unrelated if not name.endswith("/metadata/version")]
        if not gathered.description:
            raise unreadable(self._name, "it holds no etcd snapshot, encryption configuration or Kubernetes objects")
        self._note_skipped(self._unrelated, "file without Kubernetes objects", "files without Kubernetes objects")
        self._note_skipped(self._special, "link or device", "links or devices")
        self._note_skipped(self._kubeconfigs, "kubeconfig", "kubeconfigs")
        if self._other_documents:
            what = "document that is not an object" if self._other_documents == 1 else "documents that are not objects"
            gathered.notes.append(f"Skipped {self._other_documents:,} {what} in {self._name}.")
        return gathered

    def _add(self, file: File) -> None:
        match file.form:
            case Form.DATABASE:
                self._add_database(file)
            case Form.TEXT:
                self._add_text(file)
            case Form.SPECIAL:
                self._special.append(file.name)
            case Form.RECODED:
                raise unreadable(file.name, _RECODED)
            case _ if not file.is_member:
                raise unreadable(file.name, _UNKNOWN)
            case _ if dumps.has_data_suffix(file.name) and "/._" not in file.name:  # macOS adds such files to archives.
                raise unreadable(file.name, "it is damaged: it is not text")
            case _:
                self._unrelated.append(file.name)

    def _add_database(self, file: File) -> None:
        from kubette.importer.reading import snapshots

        snapshot = snapshots.read(file.name, file.content)
        for stored in snapshot.values:
            self._budget.add_object(file.name, len(stored.value))
        self._gathered.snapshots.append((file.name, snapshot))
        notes = self._gathered.notes
        if not snapshot.has_hash:
            notes.append(
                f"{file.name} is a member's database file. It has no checksum, so damage may go unnoticed, "
                "and it may lack the last writes."
            )
        if snapshot.foreign_keys:
            what = "key" if snapshot.foreign_keys == 1 else "keys"
            notes.append(f"Skipped {snapshot.foreign_keys:,} {what} outside {snapshot.prefix} in {file.name}.")

    def _add_text(self, file: File) -> None:
        dump = dumps.read(file, self._budget)
        velero_path = _VELERO_PATH.fullmatch(file.name)
        if dump.has_kubeconfig:
            if not file.is_member:
                raise unreadable(file.name, _NO_CREDENTIALS)
            self._kubeconfigs.append(file.name)
        elif not (dump.objects or dump.list_kinds or dump.encryption_configurations):
            if not file.is_member:
                raise unreadable(file.name, _UNKNOWN)
            if velero_path:
                raise unreadable(file.name, "it is damaged: it holds no object")
            self._unrelated.append(file.name)
            return
        gathered = self._gathered
        gathered.encryption_configurations += [(file.name, one) for one in dump.encryption_configurations]
        gathered.list_kinds |= dump.list_kinds
        self._other_documents += dump.other_documents
        if velero_path is None:
            gathered.objects += dump.objects
            return
        resource, version, name = velero_path.groups()
        if version is None or version.endswith(_VELERO_PREFERRED) or (resource, name) not in self._velero:
            self._velero[resource, name] = dump.objects

    def _note_skipped(self, names: list[str], singular: str, plural: str) -> None:
        if not names:
            return
        inside = self._name.rstrip("/") + "/"
        shown = ", ".join(name.removeprefix(inside) for name in names[:_NAMES_SHOWN_MAX])
        if len(names) > _NAMES_SHOWN_MAX:
            shown += " and others"
        what = singular if len(names) == 1 else plural
        self._gathered.notes.append(f"Skipped {len(names):,} {what} in {self._name}: {shown}.")
