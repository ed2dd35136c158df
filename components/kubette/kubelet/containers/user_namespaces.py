"""Gives each pod with `hostUsers: false` a range of the node's IDs (upstream's pkg/kubelet/userns).

The only record of a range is the file `userns` in the pod's directory, in upstream's format. So a range survives a
restart of the kubelet, and is free again when that directory is removed.
"""

import contextlib
import json
import pwd
import random
from dataclasses import dataclass
from pathlib import Path

from kubette.cri import api_pb2
from kubette.kubelet.cri.runtime_state import Abilities
from kubette.stdx import files, id_maps

_RECORD = "userns"
_KUBELET_USER = "kubelet"
_ID_COUNT = 1 << 32


class UserNamespaceError(ValueError):
    """The pod cannot have a user namespace."""


@dataclass(frozen=True, slots=True)
class IdRange:
    first: int
    length: int

    @property
    def end(self) -> int:
        return self.first + self.length

    def overlaps(self, other: "IdRange") -> bool:
        return self.first < other.end and other.first < self.end


def check_runtime(abilities: Abilities, handler: str) -> None:
    """Raise UserNamespaceError unless the handler supports user namespaces. Others would ignore the request."""
    supported = {name: has_users for name, _, has_users in abilities.handlers}
    if supported.get(handler):
        return
    subject = f'RuntimeClass handler "{handler}"' if handler else "runtime"
    text = f"can't set `spec.hostUsers: false`, {subject} does not support user namespaces"
    if supported and handler not in supported:
        text += f': the handler "{handler}" is not known'
    elif abilities.user_namespace_refusal:
        text += f": {abilities.user_namespace_refusal}"
    raise UserNamespaceError(text)


class IdRanges:
    """The ranges of the pods below `pods_directory`. `etc` has the files subuid and subgid."""

    def __init__(self, pods_directory: Path, ids_per_pod: int, max_pods: int, etc: Path = Path("/etc")) -> None:
        self._pods_directory = pods_directory
        self._ids_per_pod = ids_per_pod
        self._max_pods = max_pods
        self._etc = etc

    def of_pod(self, uid: str) -> api_pb2.UserNamespace:
        """Return the pod's mappings, and allocate them if it has none. Raises UserNamespaceError."""
        record = self._pods_directory / uid / _RECORD
        try:
            ids = _read(record) if record.exists() else self._allocate(record)
        except (OSError, UserNamespaceError) as error:
            raise UserNamespaceError(f"create user namespace: {error}") from error
        mapping = api_pb2.IDMapping(host_id=ids.first, container_id=0, length=ids.length)
        return api_pb2.UserNamespace(mode=api_pb2.POD, uids=[mapping], gids=[mapping])

    def check_end(self) -> None:
        """Raise UserNamespaceError if the user `kubelet` or a pod has the last ID, which no kernel maps."""
        try:
            pool = self._configured_pool()
        except (OSError, UserNamespaceError):
            return  # The first pod that needs the IDs reports this.
        if pool is not None and pool.end >= _ID_COUNT:
            raise UserNamespaceError(
                f"kubelet user assigned ID {pool.first} with assigned IDs length {pool.length} ends past the last "
                f"mappable ID {_ID_COUNT - 2}"
            )
        for record in self._pods_directory.glob(f"*/{_RECORD}"):
            try:
                ids = _read(record)
            except (OSError, UserNamespaceError):
                continue  # The pod reports this.
            if ids.end == _ID_COUNT:
                raise UserNamespaceError(
                    f'record pod mappings for existing pod "{record.parent.name}": id {ids.first} is out of range'
                )

    def _allocate(self, record: Path) -> IdRange:
        taken = self._taken()
        pool = self._pool()
        firsts = range(pool.first, pool.end - self._ids_per_pod + 1, self._ids_per_pod)
        # The search starts at a random place, as upstream's does. So pods of different nodes seldom share IDs.
        start = random.randrange(len(firsts)) if firsts else 0
        for step in range(len(firsts)):
            ids = IdRange(firsts[(start + step) % len(firsts)], self._ids_per_pod)
            if not any(ids.overlaps(other) for other in taken):
                _write(record, ids)
                return ids
        text = "could not find an empty slot to allocate a user namespace"
        if not id_maps.is_whole():
            text += f": {id_maps.describe_shortage(self._ids_per_pod)}"
        raise UserNamespaceError(text)

    def _taken(self) -> list[IdRange]:
        taken = []
        for record in self._pods_directory.glob(f"*/{_RECORD}"):
            with contextlib.suppress(FileNotFoundError):  # A thread removes the directories of ended pods.
                taken.append(_read(record))
        return taken

    def _pool(self) -> IdRange:
        """Return the IDs that pods may get, without those that the machine does not have."""
        wanted = self._configured_pool() or IdRange(self._ids_per_pod, _ID_COUNT - self._ids_per_pod)
        end = min(wanted.end, id_maps.end_of_range(wanted.first))
        return IdRange(wanted.first, end - wanted.first)

    def _configured_pool(self) -> IdRange | None:
        """Return the subordinate IDs of the user `kubelet`, if there is such a user."""
        try:
            names = {_KUBELET_USER, str(pwd.getpwnam(_KUBELET_USER).pw_uid)}
        except KeyError:
            return None
        pool = _subordinate_ids(self._etc / "subuid", names)
        if pool != _subordinate_ids(self._etc / "subgid", names):
            raise UserNamespaceError(f'mismatched subuids and subgids for user "{_KUBELET_USER}"')
        size = self._ids_per_pod
        if pool.first % size:
            raise UserNamespaceError(f"kubelet user assigned ID {pool.first} is not a multiple of {size}")
        if pool.first < size:
            raise UserNamespaceError(f"kubelet user assigned ID {pool.first} must be greater or equal to {size}")
        if pool.length % size:
            raise UserNamespaceError(f"kubelet user assigned IDs length {pool.length} is not a multiple of {size}")
        if pool.length // size < self._max_pods:
            raise UserNamespaceError(f"kubelet user assigned IDs are not enough to support {self._max_pods} pods")
        return pool


def _subordinate_ids(path: Path, names: set[str]) -> IdRange:
    found = []
    for line in path.read_text(errors="replace").splitlines():
        name, *numbers = line.strip().split(":")
        if name in names and len(numbers) == 2 and all(number.isdecimal() for number in numbers):
            found.append(IdRange(int(numbers[0]), int(numbers[1])))
    if len(found) != 1:
        raise UserNamespaceError(f'{path} must have one range for user "{_KUBELET_USER}", but has {len(found)}')
    return found[0]


def _document(ids: IdRange) -> dict[str, list[dict[str, int]]]:
    mapping = {"hostId": ids.first, "containerId": 0, "length": ids.length}
    return {"uidMappings": [mapping], "gidMappings": [mapping]}


def _write(record: Path, ids: IdRange) -> None:
    record.parent.mkdir(parents=True, exist_ok=True, mode=0o750)
    files.write_atomic(record, json.dumps(_document(ids), separators=(",", ":")), durable=True)


def _read(record: Path) -> IdRange:
    invalid = f"invalid user namespace mappings file {record}"
    try:
        document = json.loads(record.read_bytes())
        mapping = document["uidMappings"][0]
        ids = IdRange(int(mapping["hostId"]), int(mapping["length"]))
    except (ValueError, LookupError, TypeError) as error:
        raise UserNamespaceError(f"{invalid}: {error}") from error
    if document != _document(ids) or not 0 < ids.first < ids.end <= _ID_COUNT:
        raise UserNamespaceError(f"{invalid}: it must map one range from ID 0, the same for users and groups")
    return ids
