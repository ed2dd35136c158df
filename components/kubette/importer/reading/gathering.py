"""Sorts the files of one input: databases, Velero's archives, dumps, manifests and configuration.

What a file means can depend on the others. A manifest is an object if the input has nothing better, but beside a
database it is only configuration. So text files are first collected, and sorted out at the end.
"""

import os
from collections import defaultdict
from dataclasses import dataclass, field
from typing import NamedTuple

from kubette.importer.reading import cluster_info, dumps, limits, microk8s, node_files, unpacking, velero
from kubette.importer.reading.contents import Defect, EncryptionConfiguration, Flaw
from kubette.importer.reading.dumps import Dump
from kubette.importer.reading.errors import InputError, LimitError, unreadable
from kubette.importer.reading.keyspace import Database
from kubette.importer.reading.unpacking import File, Form

_NAMES_SHOWN_MAX = 3
_NO_CREDENTIALS = "it is a kubeconfig, and kubette takes no credentials; docs/copy.md shows how to dump the cluster"
_RECODED = (
    "it is a binary file that was saved as text, as PowerShell's `>` does, and that cannot be undone; "
    "copy the original again without a redirection"
)
_UNKNOWN = "it is not a cluster's database, an encryption configuration, or Kubernetes objects in YAML or JSON"


class Text(NamedTuple):
    """A text file, with what it holds."""

    name: str
    path: str  # within its input
    dump: Dump
    data: bytes  # without private keys. It is empty if the file is too large to be configuration.


@dataclass(slots=True)
class Gathered:
    """What one input holds."""

    path: str
    databases: list[Database] = field(default_factory=list, repr=False)
    archives: list[velero.Archive] = field(default_factory=list, repr=False)
    dumps: list[Text] = field(default_factory=list, repr=False)  # These have objects from an API server.
    manifests: list[Text] = field(default_factory=list, repr=False)  # These have objects that people wrote.
    configuration: list[Text] = field(default_factory=list, repr=False)
    encryption_configurations: list[EncryptionConfiguration] = field(default_factory=list)
    notes: list[str] = field(default_factory=list)
    flaws: list[Flaw] = field(default_factory=list)

    @property
    def description(self) -> str:
        parts = [database.description for database in self.databases]
        if self.archives:
            parts.append("a Velero backup")
        if cluster_info.is_dump({kind for text in self.dumps for kind in text.dump.list_kinds}):
            parts.append("a cluster-info dump")
        elif self.dumps:
            parts.append("a dump of objects")
        elif self.manifests:
            parts.append("manifests")
        if self.encryption_configurations:
            parts.append("an encryption configuration")
        if not parts and self.configuration:
            parts.append("configuration files")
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
        self._texts: list[Text] = []
        self._sqlite_files: list[File] = []
        self._parts: dict[str, bytes] = {}  # by name
        self._archives: dict[str, velero.Archive] = {}
        self._unopened: dict[str, InputError] = {}  # These two have the members that cannot be read, by name.
        self._unparsed: dict[str, InputError] = {}
        self._unrelated: list[str] = []
        self._special: list[str] = []
        self._kubeconfigs: list[str] = []

    def run(self) -> Gathered:
        gathered = self._gathered
        for file in unpacking.files(gathered.path, self._budget):
            if not node_files.is_ignored(self._within(file.name)):
                self._add(file)
        self._add_sqlite_databases()
        self._add_microk8s_backups()
        for database in gathered.databases:
            self._account_for(database)
        gathered.archives = list(self._archives.values())
        problems = self._unopened
        if gathered.databases or gathered.archives:
            for text in self._texts:
                is_dump = text.dump.list_kinds and any(one.uid for one in text.dump.objects)  # That is a second moment.
                (gathered.dumps if is_dump else gathered.configuration).append(text)
        else:
            self._sort_texts()
            problems |= self._unparsed
        if problems and not (gathered.databases or gathered.archives or gathered.dumps or gathered.manifests):
            raise next(iter(problems.values()))
        if not gathered.description:
            raise unreadable(self._name, "it holds no database, configuration or Kubernetes objects")
        for name, error in problems.items():
            cause = f"kubette {error}."
            gathered.flaws.append(Flaw(Defect.UNREADABLE_FILE, name, cause, hides_objects=not gathered.databases))
        self._write_notes()
        return gathered

    def _within(self, name: str) -> str:
        """Return a file's path within the input. The input itself has its base name."""
        return os.path.basename(name) if name == self._name else name.removeprefix(self._name).lstrip("/")

    def _is_of_node(self, name: str) -> bool:
        """Judge a file by its path. The input may be /etc/kubernetes itself, but not just anything below that."""
        *_, parent, base = ["", *self._name.rstrip("/").split("/")]
        return node_files.has_known_path(f"{parent}/{base}{name.removeprefix(self._name.rstrip('/'))}")

    def _add(self, file: File) -> None:
        match file.form:
            case Form.DATABASE:
                from kubette.importer.reading import snapshots

                self._gathered.databases.append(snapshots.read(file.name, file.content))
            case Form.SQLITE:
                self._sqlite_files.append(file)
            case Form.PART:
                self._parts[file.name] = file.content
            case Form.TEXT:
                self._add_text(file)
            case Form.SPECIAL:
                self._add_special(file)
            case Form.UNREADABLE:
                assert file.error is not None, file.name
                self._note_problem(self._unopened, file, file.error)
            case Form.RECODED:
                self._note_problem(self._unopened, file, unreadable(file.name, _RECODED))
            case _ if not file.is_member:
                raise unreadable(file.name, _UNKNOWN)
            case _ if dumps.has_data_suffix(file.name):
                self._note_unparsed(file, unreadable(file.name, "it is damaged: it is not text"))
            case _:
                self._unrelated.append(file.name)

    def _add_sqlite_databases(self) -> None:
        while self._sqlite_files:
            from kubette.importer.reading import kine

            file = self._sqlite_files.pop(0)
            log, index = (self._parts.pop(file.name + suffix, None) for suffix in unpacking.SQLITE_COMPANIONS)
            if database := kine.read(file.name, file.content, log, index):
                self._gathered.databases.append(database)
            elif file.is_member:
                self._unrelated.append(file.name)
            else:
                raise unreadable(file.name, "it is an SQLite database, but has no table of kine")

    def _add_microk8s_backups(self) -> None:
        directories: dict[str, dict[str, bytes]] = defaultdict(dict)
        for name, content in self._parts.items():
            directory, _, base = name.rpartition("/")
            if microk8s.MEMBER.fullmatch(name):
                directories[directory][base] = content
            else:
                self._unparsed[name] = unreadable(name, "the SQLite database that it belongs to is missing or damaged")
        for directory, files in directories.items():
            if database := microk8s.read(directory, files):
                self._gathered.databases.append(database)
            else:
                self._unrelated += [f"{directory}/{base}" for base in files]

    def _add_special(self, file: File) -> None:
        if dumps.has_data_suffix(file.name):
            self._note_unparsed(file, unreadable(file.name, "it is a link or a device, which is never opened"))
        else:
            self._special.append(file.name)

    def _note_unparsed(self, file: File, error: InputError) -> None:
        self._note_problem(self._unopened if velero.place_of(file.name) else self._unparsed, file, error)

    def _note_problem(self, problems: dict[str, InputError], file: File, error: InputError) -> None:
        """Remember a member that cannot be read, unless it cannot have held any of the cluster's objects."""
        if not file.is_member or isinstance(error, LimitError):
            raise error
        if not self._is_of_node(file.name):
            problems[file.name] = error

    def _account_for(self, database: Database) -> None:
        for stored in database.values:
            self._budget.add_object(database.name, len(stored.value))
        self._gathered.notes += database.notes
        self._gathered.flaws += database.flaws

    def _add_text(self, file: File) -> None:
        try:
            dump = dumps.read(file, self._budget)
        except InputError as error:
            if file.is_member or not self._is_of_node(file.name):
                self._note_unparsed(file, error)
            dump = Dump()
        if place := velero.place_of(file.name):
            self._add_to_archive(file, place, dump)
            return
        if not file.is_member:
            _check_alone(file, dump, self._is_of_node(file.name))
        for document in dump.encryption_configurations:
            self._gathered.encryption_configurations.append(EncryptionConfiguration(file.name, document))
        is_small = len(file.content) <= node_files.BYTES_MAX
        data = node_files.without_keys(file.content, dump.has_kubeconfig) if is_small else b""
        self._texts.append(Text(file.name, self._within(file.name), dump, data))

    def _add_to_archive(self, file: File, place: velero.Place, dump: Dump) -> None:
        if len(dump.objects) == 1:
            self._archives.setdefault(place.root, velero.Archive(place.root)).add(place, dump.objects[0])
        else:
            self._unopened.setdefault(file.name, unreadable(file.name, "it is damaged: it does not hold one object"))

    def _sort_texts(self) -> None:
        gathered = self._gathered
        others = []
        for text in self._texts:
            if text.dump.is_from_server and (text.dump.list_kinds or not self._is_of_node(text.name)):
                gathered.dumps.append(text)
            elif self._is_of_node(text.name):
                gathered.configuration.append(text)
            elif text.dump.objects:
                gathered.manifests.append(text)
            elif node_files.configures_component(text.data):
                gathered.configuration.append(text)
            else:
                others.append(text)
        has_node_path = any(self._is_of_node(text.name) for text in gathered.configuration)
        if has_node_path and not gathered.dumps:  # The input is a node's files, and a flag may name any of them.
            gathered.configuration += [*gathered.manifests, *others]
            gathered.manifests = []
            self._unparsed = {}
            return
        for text in others:
            if text.dump.has_kubeconfig:
                self._kubeconfigs.append(text.name)
            elif text.name not in self._unparsed:
                self._unrelated.append(text.name)

    def _write_notes(self) -> None:
        self._note_skipped(self._unrelated, "file without Kubernetes objects", "files without Kubernetes objects")
        self._note_skipped(self._special, "link or device", "links or devices")
        self._note_skipped(self._kubeconfigs, "kubeconfig", "kubeconfigs")
        if count := sum(text.dump.other_documents for text in self._gathered.dumps):
            what = "document that is not an object" if count == 1 else "documents that are not objects"
            self._gathered.notes.append(f"Skipped {count:,} {what} in {self._name}.")

    def _note_skipped(self, names: list[str], singular: str, plural: str) -> None:
        if not names:
            return
        shown = ", ".join(map(self._within, sorted(names)[:_NAMES_SHOWN_MAX]))
        if len(names) > _NAMES_SHOWN_MAX:
            shown += " and others"
        what = singular if len(names) == 1 else plural
        self._gathered.notes.append(f"Skipped {len(names):,} {what} in {self._name}: {shown}.")


def _check_alone(file: File, dump: Dump, is_of_node: bool) -> None:
    """Raise InputError if a text file is of no use as an input of its own."""
    if dump.has_kubeconfig:
        raise unreadable(file.name, _NO_CREDENTIALS)
    is_configuration = is_of_node or node_files.configures_component(file.content)
    if not (dump.objects or dump.is_from_server or dump.encryption_configurations or is_configuration):
        raise unreadable(file.name, _UNKNOWN)
