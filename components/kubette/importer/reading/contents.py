"""Pure: the objects that the inputs hold, and the account of how they were read."""

from collections.abc import Callable
from dataclasses import dataclass, field
from enum import StrEnum

import orjson

from kubette.api import releases
from kubette.apimachinery.objects import Object

KMS_KEY = "the KMS plugin"  # The detail of an object that a KMS has encrypted begins with this.


@dataclass(frozen=True, slots=True)
class Entry:
    """One object of the cluster."""

    resource: str  # such as `pods` or `deployments.apps`
    namespace: str
    name: str
    value: bytes = field(repr=False)  # JSON, as the API server stores it

    def object(self) -> Object:
        """Return a fresh copy of the object."""
        obj: Object = orjson.loads(self.value)
        return obj


class Cause(StrEnum):
    """Why an object was left out."""

    UNDECRYPTED = "undecrypted"
    UNKNOWN_KIND = "unknown kind"
    INVALID = "invalid"


@dataclass(frozen=True, slots=True)
class LeftOut:
    """An object that is in the inputs, but cannot be in the cluster. Its texts are safe to print."""

    cause: Cause
    resource: str
    name: str  # `namespace/name`, or only the name of a cluster-scoped object
    detail: str


class Defect(StrEnum):
    """What can be wrong with a file that is still of use."""

    UNREADABLE_FILE = "unreadable-file"
    PARTIAL_DUMP = "partial-dump"
    CHANGED_MEANWHILE = "changed-meanwhile"
    FOREIGN_OBJECTS = "foreign-objects"
    UNVERIFIED_DATABASE = "unverified-database"
    MISSING_LOG = "missing-log"
    FAILED_BACKUP = "failed-backup"
    FILTERED_BACKUP = "filtered-backup"
    UNKNOWN_OUTCOME = "unknown-outcome"
    DAMAGED_BACKUP = "damaged-backup"


@dataclass(frozen=True, slots=True)
class Flaw:
    """Something about a file that keeps the copy from being whole."""

    defect: Defect
    file: str
    cause: str  # a full sentence
    hides_objects: bool = False  # Objects of any kind may be missing.


@dataclass(frozen=True, slots=True)
class Source:
    """One input, and the number of entries that come from it."""

    path: str
    description: str  # such as `an etcd snapshot`
    objects: int


@dataclass(frozen=True, slots=True)
class ConfigurationFile:
    """A file that configures the original, and holds none of its objects, such as a static pod's manifest."""

    source: int  # the position of its input among the sources
    path: str  # within that input, such as `etc/kubernetes/manifests/etcd.yaml`
    data: bytes = field(repr=False)  # without private keys


@dataclass(frozen=True, slots=True)
class EncryptionConfiguration:
    """The parsed file of `--encryption-provider-config`. It holds keys, so it is never a `ConfigurationFile`."""

    file_name: str
    document: object = field(repr=False)


# An etcd key with its entry, or the reason why there is none. None stands for a kind that is never stored.
Prepared = tuple[bytes, Entry] | LeftOut | None


@dataclass(slots=True)
class Contents:
    """The objects of one cluster."""

    release: releases.Release  # The objects have the defaults of this release.
    prepare: Callable[[Object], Prepared] = field(repr=False)
    entries: dict[bytes, Entry] = field(default_factory=dict, repr=False)  # by etcd key, with the prefix /registry
    sources: list[Source] = field(default_factory=list)
    left_out: list[LeftOut] = field(default_factory=list)
    flaws: list[Flaw] = field(default_factory=list)
    listed: set[str] = field(default_factory=set)  # A dump has asked for these resources, so it may truly have none.
    configuration: list[ConfigurationFile] = field(default_factory=list)
    encryption_configurations: list[EncryptionConfiguration] = field(default_factory=list)
    notes: list[str] = field(default_factory=list)  # full sentences
    is_whole: bool = False  # The objects come from a database, so what they lack does not exist.
    found_release: str = ""  # as the input shows it, such as `v1.29.4-eks-036c24b`
    release_evidence: str = ""  # such as `the newest kubelet`

    def of(self, resource: str) -> list[Entry]:
        return [entry for entry in self.entries.values() if entry.resource == resource]

    def add(self, obj: Object) -> None:
        """Add or replace an object as if a dump held it. An invalid one goes to `left_out`."""
        prepared = self.prepare(obj)
        if isinstance(prepared, LeftOut):
            self.left_out.append(prepared)
        elif prepared is not None:
            key, entry = prepared
            self.entries[key] = entry
