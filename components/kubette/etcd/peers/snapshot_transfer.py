"""Resumable snapshot transfers between members.

The sender keeps the file that it has begun to send (`Outgoing`). Before a second attempt, it asks how much has arrived.
The receiver keeps one partial snapshot at a time, under a separate name (`Arrivals`).

Only the very same file may be resumed, because two snapshots of the same index may differ in their bytes, even on one
member. So the sender gives each file a name (`transfer`). Upstream's members cannot resume, and always send and receive
whole snapshots.
"""

import asyncio
import fnmatch
import itertools
import os
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import BinaryIO, NamedTuple, Protocol

from kubette.etcd.storage.disk import SYSTEM_DISK, SystemDisk
from kubette.raft.messages import Snapshot

KEPT_S = 300.0  # Both sides give up a transfer that is not resumed within this time.
CHUNK_BYTES = 1 << 20
TRANSFER_HEADER = "X-Raft-Snapshot-Transfer"
OFFSET_HEADER = "X-Raft-Snapshot-Offset"
_PARTIAL = ".snap.db.part"
_INDEX = "[0-9a-f]" * 16  # The patterns are exact, because a user may keep copies in this directory.
_WHOLE = f"{_INDEX}.snap.db"


@dataclass(slots=True)
class Outgoing:
    """A snapshot's database in an unnamed temporary file, which disappears when it is closed or the process ends."""

    snapshot: Snapshot
    transfer: str
    file: BinaryIO
    size: int
    began_s: float

    def chunks(self, offset: int) -> Iterator[bytes]:
        self.file.seek(offset)
        while chunk := self.file.read(CHUNK_BYTES):
            yield chunk


class Body(Protocol):
    """The request body that a snapshot is read from."""

    async def read(self, size: int, /) -> bytes: ...


class Identity(NamedTuple):
    """Identifies the file that is being transferred."""

    sender: int
    transfer: str  # empty if the sender gave no name, in which case the transfer cannot be resumed


class OffsetError(Exception):
    """The sender's offset does not match the end of the partial file."""


@dataclass(slots=True)
class _Arrival:
    identity: Identity
    index: int
    path: Path
    touched_s: float
    size: int = 0
    # The connection that is writing the file. A new one takes over from a dead one that has not failed yet.
    reader: object | None = None


class Arrivals:
    """The incoming snapshots in `directory`. At most one interrupted transfer is kept."""

    def __init__(self, directory: Path, now: Callable[[], float], disk: SystemDisk = SYSTEM_DISK) -> None:
        self.disk = disk
        self.directory = directory
        self._now = now
        self._numbers = itertools.count(1)
        self._newest: _Arrival | None = None
        # A partial file from an earlier run is unusable, because its last bytes may not have reached the disk.
        for path in self._files(f"{_INDEX}{_PARTIAL}*"):
            disk.remove(path)

    def _files(self, pattern: str) -> list[Path]:
        try:
            names = self.disk.names(self.directory)
        except (FileNotFoundError, PermissionError):
            return []  # There is nothing that could be tidied.
        return [self.directory / name for name in fnmatch.filter(names, pattern)]

    def resume(self, identity: Identity) -> int:
        """Return how many bytes of this transfer have arrived.

        A sender that asks has abandoned its earlier connection, so no more data is accepted from that connection.
        """
        newest = self._newest
        if newest is None or newest.identity != identity or not identity.transfer:
            return 0
        newest.reader = None
        newest.touched_s = self._now()
        return newest.size

    async def receive(
        self, reader: Body, length: int | None, identity: Identity, index: int, offset: int, timeout_s: float
    ) -> Path:
        """Read the rest of the file (`length` bytes, or up to the end), and return its path. It is not yet synced.

        Raises OffsetError, ConnectionError, TimeoutError, OSError.
        """
        arrival = self._begin(identity, index, offset)
        me = arrival.reader = object()
        try:
            # Write unbuffered, so that no late flush interferes with a connection that takes over.
            with os.fdopen(self.disk.open(arrival.path, os.O_WRONLY), "wb", buffering=0) as file:
                file.seek(offset)
                while length != 0:
                    async with asyncio.timeout(timeout_s):
                        chunk = await reader.read(CHUNK_BYTES if length is None else min(length, CHUNK_BYTES))
                    if arrival.reader is not me:
                        raise ConnectionError("the transfer goes on in another connection")
                    if not chunk and length is None:
                        break
                    if not chunk:
                        raise ConnectionError("the snapshot ended early")
                    self._write(arrival, file, chunk)
                    length = None if length is None else length - len(chunk)
            self._newest = None if arrival is self._newest else self._newest
            return arrival.path
        except BaseException:
            if arrival.reader is me:
                arrival.reader = None
                arrival.touched_s = self._now()
                if arrival is not self._newest:
                    self.disk.remove(arrival.path)
            raise

    def _write(self, arrival: _Arrival, file: BinaryIO, chunk: bytes) -> None:
        try:
            _write_all(file, chunk)
        except OSError:
            # Free the space, in case the disk is full. The next attempt starts over.
            self._newest = None if arrival is self._newest else self._newest
            raise
        arrival.size += len(chunk)

    def _begin(self, identity: Identity, index: int, offset: int) -> _Arrival:
        newest = self._newest
        if (
            newest is not None
            and offset
            and identity.transfer
            and (newest.identity, newest.index, newest.size) == (identity, index, offset)
        ):
            return newest
        if offset:
            raise OffsetError(f"this snapshot does not go on at {offset} here")
        # Delete the previous partial file now, or when its writer ends if it still has one.
        if newest is not None:
            self._drop(newest)
        path = self.directory / f"{index:016x}{_PARTIAL}{next(self._numbers)}"
        self.disk.close(self.disk.open(path, os.O_WRONLY | os.O_CREAT))
        self._newest = _Arrival(identity, index, path, self._now())
        return self._newest

    def _drop(self, arrival: _Arrival) -> None:
        if arrival.reader is None:
            self.disk.remove(arrival.path)
        if arrival is self._newest:
            self._newest = None

    def tidy(self, applied_index: int) -> None:
        """Drop the transfers that the member no longer needs, or that nobody has resumed."""
        newest = self._newest
        if (
            newest is not None
            and newest.reader is None
            and (newest.index <= applied_index or self._now() - newest.touched_s > KEPT_S)
        ):
            self._drop(newest)
        for path in self._files(_WHOLE):
            # These snapshots arrived completely, but Raft no longer wanted them.
            if int(path.name.partition(".")[0], 16) <= applied_index:
                self.disk.remove(path)


def _write_all(file: BinaryIO, data: bytes) -> None:
    left = memoryview(data)
    while left:
        left = left[file.write(left) :]


def make_durable(path: Path, disk: SystemDisk = SYSTEM_DISK) -> None:
    """Sync a received file to disk. If that fails, delete the file, because it cannot be relied on."""
    fd = disk.open(path, os.O_RDONLY)
    try:
        os.fsync(fd)
    except OSError:
        disk.remove(path)
        raise
    finally:
        os.close(fd)
