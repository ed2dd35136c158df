"""The write-ahead log, in etcd's own format: `member/wal/<sequence>-<first index>.wal`.

A segment is a preallocated file of 64 MiB of records. A record is an 8-byte little-endian length word (the top byte
says how many bytes of padding follow, with the sign bit set if any), a `walpb.Record`, and padding to 8 bytes. Each
record carries the CRC32C of all data so far, chained over records and segments; a segment begins with that checksum and
the metadata.

`save` followed by `sync` makes what it was given durable. An fsync error is final: the process must die and read the
disk again, for a second fsync may succeed although the data is gone.

Reading: a torn record is what a crash leaves of the last write, and is cut off with what follows (a copy of the file is
kept); a wrong checksum anywhere else is corruption, and is refused with file and offset. To tell them apart, the first
record after a sync has a bit set in its length word that etcd's readers pass over: what stands before it had reached
the disk.
"""

import contextlib
import fnmatch
import itertools
import mmap
import re
import struct
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from pathlib import Path

import google_crc32c
from google.protobuf.message import DecodeError
from google.protobuf.unknown_fields import UnknownFieldSet

from kubette.component_base import logs
from kubette.etcd.storage import raft_codec
from kubette.etcd.storage.disk import SYSTEM_DISK, Disk
from kubette.etcd_api.raft_pb2 import Entry as EntryMessage
from kubette.etcd_api.raft_pb2 import HardState as HardStateMessage
from kubette.etcd_api.wal_pb2 import Record, Snapshot
from kubette.raft.messages import Entry, HardState
from kubette.stdx import system_errors, varints

log = logs.logger(__name__)
SEGMENT_BYTES = 64 * 1024 * 1024
SEGMENT_NAMES = "-".join(["[0-9a-f]" * 16] * 2) + ".wal"  # a pattern; other files are left alone
METADATA = 1
ENTRY = 2
STATE = 3
CRC = 4
SNAPSHOT = 5
MAX_RECORD_BYTES = 128 << 20  # far beyond any entry the server accepts
SECTOR_BYTES = 512
_WORD = struct.Struct("<Q")
_AFTER_SYNC = 0x08 << 56
_LENGTH = (1 << 56) - 1
_RECORD = re.compile(rb"\x08[\x01-\x05]\x10")  # the start of a record


class WalError(Exception):
    """The log on disk cannot be used; the text names file and offset."""


class TornTailError(WalError):
    """The last record is incomplete: a crash cut it off."""

    def __init__(self, path: Path, offset: int) -> None:
        super().__init__(f"wal: torn record at the end of {path}, offset {offset}")


@dataclass(slots=True)
class Contents:
    """The contents of the WAL after a snapshot."""

    metadata: bytes = b""
    hard_state: HardState = field(default_factory=HardState)
    entries: list[Entry] = field(default_factory=list)
    snapshots: list[tuple[int, int]] = field(default_factory=list)  # (index, term) of every snapshot recorded
    last_covered: Entry | None = None  # the last entry that the snapshot covers, as far as it was read
    is_torn: bool = False  # a crash cut off what was written last, which was never acknowledged


def segment_name(sequence: int, index: int) -> str:
    return f"{sequence:016x}-{index:016x}.wal"


def _parse_name(path: Path) -> tuple[int, int]:
    sequence, _, index = path.name.removesuffix(".wal").partition("-")
    return int(sequence, 16), int(index, 16)


def segments(directory: Path, disk: Disk = SYSTEM_DISK) -> list[Path]:
    """Return the segments in order. Raises WalError when one is missing in between."""
    paths = [directory / name for name in fnmatch.filter(disk.names(directory), SEGMENT_NAMES)]
    for before, after in itertools.pairwise(paths):
        if _parse_name(after)[0] != _parse_name(before)[0] + 1:
            raise WalError(f"wal: segments are not continuous: {before.name}, {after.name}")
    return paths


@dataclass(slots=True)
class _Position:
    crc: int = 0
    offset: int = 0
    start: int = 0  # of the last record


def _records(disk: Disk, path: Path, position: _Position, last: bool) -> Iterator[Record]:
    """Yield the records of one segment, and advance `position`. A CRC record restarts the CRC chain."""
    position.offset = 0
    with disk.mapped(path) as content:
        size = len(content)
        while (record := _next_record(path, content, size, position, last)) is not None:
            yield record


def _next_record(path: Path, content: bytes | mmap.mmap, size: int, position: _Position, last: bool) -> Record | None:
    offset = position.offset
    if offset + 8 > size:
        if last and any(content[offset:size]):
            raise TornTailError(path, offset)
        return None
    (word,) = _WORD.unpack_from(content, offset)
    if word == 0:
        # This is unused preallocated space. A disk writes whole sectors, so the rest of the sector must be zero too.
        if any(content[offset : _sector_end(offset)]):
            raise WalError(f"wal: record length 0 in {path}, offset {offset}")
        return None
    length = word & _LENGTH
    end = offset + 8 + length + ((word >> 56) & 0x7 if word >> 63 else 0)
    if length > MAX_RECORD_BYTES or end > size:
        if last and length <= MAX_RECORD_BYTES and _says_length(content, offset + 8, length):
            raise TornTailError(path, offset)
        raise WalError(f"wal: record length {length} is beyond the end of {path}, offset {offset}")
    broken = ""
    try:
        record = Record.FromString(content[offset + 8 : offset + 8 + length])
    except Exception as error:
        broken = f"wal: broken record ({error})"
    else:
        if record.type == CRC:
            if position.crc and position.crc != record.crc:
                raise WalError(f"walpb: crc mismatch between segments in {path}, offset {offset}")
            position.crc = record.crc
        else:
            crc = google_crc32c.extend(position.crc, record.data)
            if crc == record.crc:
                position.crc = crc
            else:
                broken = "walpb: crc mismatch"
    if broken:
        if last and _says_length(content, offset + 8, length) and _torn(content, offset, end):
            raise TornTailError(path, offset)
        raise WalError(f"{broken} in {path}, offset {offset}")
    position.start = offset
    position.offset = end
    return record


def _sector_end(offset: int) -> int:
    return (offset // SECTOR_BYTES + 1) * SECTOR_BYTES


def _says_length(content: bytes | mmap.mmap, start: int, length: int) -> bool:
    """Return whether what is left of an incomplete record agrees with `length`. If not, the length word is corrupt."""
    head = content[start : start + 24]
    at = 0
    for tag in (0x08, 0x10, 0x1A):
        if at >= len(head):
            return True
        if head[at] != tag:
            return not any(head[at:])
        try:
            value, at = varints.decode(head, at + 1, bytes_max=len(head))
        except IndexError:
            return True
    # The last number is the data's length, and a sector may end before it or inside it. Only 0 ends in a zero byte.
    return at + value == length or not any(head[at - 1 :])


def _torn(content: bytes | mmap.mmap, offset: int, end: int) -> bool:
    """Return whether a broken record comes from a torn write. A disk writes sectors in any order, so a torn write
    leaves a whole sector, or the rest of one, zeroed.
    """
    if _was_synced(content, end):
        return False
    start = offset
    while start < end:
        stop = min(_sector_end(start), end)
        if not any(content[start:stop]):
            return True
        start = stop
    return False


def _was_synced(content: bytes | mmap.mmap, end: int) -> bool:
    """Return whether the data before `end` had been synced when a later record was written."""
    for found in _RECORD.finditer(content, end + 8):
        if found.start() % 8 == 0:
            (word,) = _WORD.unpack_from(content, found.start() - 8)
            if word & _AFTER_SYNC and word & _LENGTH <= MAX_RECORD_BYTES:
                return True
    return False


def read(directory: Path, after_index: int, position: _Position | None = None, disk: Disk = SYSTEM_DISK) -> Contents:
    """Read everything after the snapshot at `after_index`, and leave `position` at the end. Raises WalError."""
    position = position or _Position()
    contents = Contents()
    paths = segments(directory, disk)
    start = _first_needed(directory, paths, after_index)
    try:
        for slot in range(start, len(paths)):
            for record in _records(disk, paths[slot], position, last=slot == len(paths) - 1):
                _take(contents, record, after_index, paths[slot], position.start)
    except TornTailError:
        contents.is_torn = True
    except DecodeError as error:
        raise WalError(
            f"wal: record of type {record.type} cannot be decoded ({error}) in {paths[slot]}, offset {position.start}"
        ) from error
    if not contents.metadata:
        raise WalError(f"wal: no metadata in {paths[start]}, offset 0")
    return contents


def _first_needed(directory: Path, paths: Sequence[Path], after_index: int) -> int:
    """Return the slot of the last segment that begins at or before a snapshot. Raises WalError."""
    start = max((slot for slot, path in enumerate(paths) if _parse_name(path)[1] <= after_index), default=None)
    if start is None:
        raise WalError(f"wal: no segment in {directory} holds index {after_index}")
    return start


def _take(contents: Contents, record: Record, after_index: int, path: Path, offset: int) -> None:
    if record.type == ENTRY:
        message = EntryMessage.FromString(record.data)
        if not _is_entry(message):
            raise WalError(f"wal: record that is no entry in {path}, offset {offset}")
        entry = raft_codec.entry_from(message)
        # An entry at an index seen before replaces it and all that followed (Raft §5.3), also where the snapshot covers
        # it.
        slot = entry.index - after_index - 1
        if slot < 0:
            contents.entries.clear()
            contents.last_covered = entry
        else:
            if slot > len(contents.entries):
                raise WalError(f"wal: gap before entry {entry.index} in {path}, offset {offset}")
            if slot and entry.term < contents.entries[slot - 1].term:
                raise WalError(
                    f"wal: term goes back from {contents.entries[slot - 1].term} to {entry.term} in "
                    f"{path}, offset {offset}"
                )
            del contents.entries[slot:]
            contents.entries.append(entry)
    elif record.type == STATE:
        state = HardStateMessage.FromString(record.data)
        # The checksum does not cover a record's type, so a corrupted type must be caught here.
        if state.term < contents.hard_state.term or UnknownFieldSet(state):
            raise WalError(f"wal: record that is no hard state in {path}, offset {offset}")
        contents.hard_state = HardState(state.term, state.vote, state.commit)
    elif record.type == METADATA:
        if contents.metadata and contents.metadata != record.data:
            raise WalError(f"wal: conflicting metadata in {path}, offset {offset}")
        contents.metadata = record.data
    elif record.type == SNAPSHOT:
        snapshot = Snapshot.FromString(record.data)
        contents.snapshots.append((snapshot.index, snapshot.term))
        # A snapshot from the leader discards a log that has a different entry at its index (Raft figure 13, step 7).
        slot = snapshot.index - after_index - 1
        held = contents.last_covered if slot < 0 else contents.entries[slot] if slot < len(contents.entries) else None
        if held is not None and held.index == snapshot.index and held.term != snapshot.term:
            del contents.entries[max(slot, 0) :]
    elif record.type != CRC:
        raise WalError(f"wal: unexpected record type {record.type} in {path}, offset {offset}")


def _is_entry(message: EntryMessage) -> bool:
    """Return whether a record is an entry, since the checksum does not cover its type.

    A hard state or a snapshot's position has a term or an index in the place of the entry's type. etcd 3.7 leaves out
    the type of an ordinary entry, so a missing type proves nothing, unless it was a number that is no type.
    """
    has_position = message.HasField("Term") and message.HasField("Index")
    return has_position and not UnknownFieldSet(message) and (not message.Type or message.HasField("Data"))


def snapshot_positions(directory: Path, disk: Disk = SYSTEM_DISK) -> list[tuple[int, int]]:
    """Return the (index, term) of each committed snapshot in the WAL. Only these snapshots may be loaded."""
    position = _Position()
    found: list[tuple[int, int]] = []
    state = HardState()
    paths = segments(directory, disk)
    for slot, path in enumerate(paths):
        try:
            for record in _records(disk, path, position, last=slot == len(paths) - 1):
                if record.type == SNAPSHOT:
                    snapshot = Snapshot.FromString(record.data)
                    found.append((snapshot.index, snapshot.term))
                elif record.type == STATE:
                    message = HardStateMessage.FromString(record.data)
                    state = HardState(message.term, message.vote, message.commit)
        except TornTailError:
            break
    return [each for each in found if each[0] <= state.commit]


class Wal:
    """The log opened for appending.

    `save` collects, `flush` writes, `sync` makes durable; the last two may run in a thread.
    """

    def __init__(
        self, directory: Path, fd: int, path: Path, offset: int, crc: int, metadata: bytes, disk: Disk
    ) -> None:
        self._disk = disk
        self._directory = directory
        self._fd = fd
        self._path = path
        self._offset = offset
        self._crc = crc
        self._metadata = metadata
        self._state = HardState()
        self._is_synced = False
        self._buffer: list[bytes] = []
        self.last_index = 0
        self.written_bytes = 0
        self.fsyncs = True  # `--unsafe-no-fsync` turns it off
        self.max_files = 5  # segments kept although a snapshot covers them (0: all)

    @classmethod
    def create(
        cls,
        directory: Path,
        metadata: bytes,
        state: HardState | None = None,
        entries: Sequence[Entry] = (),
        disk: Disk = SYSTEM_DISK,
    ) -> "Wal":
        """Create a WAL that begins with these entries. Its directory appears atomically."""
        temporary = Path(f"{directory}.tmp")
        disk.remove_tree(temporary)
        disk.make_directory(temporary)
        path = temporary / segment_name(0, 0)
        wal = cls(temporary, _open_segment(disk, path), path, 0, 0, metadata, disk)
        wal._begin_segment()
        wal.save_snapshot(0, 0)
        wal.save(state, entries)
        wal.sync()
        disk.sync_directory(temporary)
        disk.rename(temporary, directory)
        disk.sync_directory(directory.parent)
        wal._directory = directory
        wal._path = directory / path.name
        return wal

    @classmethod
    def open(cls, directory: Path, after_index: int, disk: Disk = SYSTEM_DISK) -> tuple["Wal", Contents]:
        """Open the WAL by calling `lock` and then `recover`. Raises WalError."""
        wal = cls.lock(directory, disk)
        try:
            return wal, wal.recover(after_index)
        except WalError:
            wal.close()
            raise

    @classmethod
    def lock(cls, directory: Path, disk: Disk = SYSTEM_DISK) -> "Wal":
        """Lock the WAL against other etcd processes until it is closed. Call `recover` next.

        Raises WalError if another process holds the lock.
        """
        path = segments(directory, disk)[-1]
        wal = cls(directory, _open_locked(disk, path), path, 0, 0, b"", disk)
        if segments(directory, disk)[-1] != path:
            wal.close()
            raise _locked(path)  # The lock's holder has just moved on to the next segment.
        return wal

    def recover(self, after_index: int) -> Contents:
        """Read what follows the snapshot at `after_index`, and prepare to append.

        A torn tail is cut off: it was never acknowledged. Raises WalError.
        """
        position = _Position()
        contents = read(self._directory, after_index, position, self._disk)
        self._resume(after_index, contents, position)
        return contents

    def maybe_recover(self, index: int, term: int) -> Contents | None:
        """Check every segment and `recover` from a snapshot, in one pass over the log.

        Return None if the log is damaged, or if the snapshot is not among its `snapshot_positions`.
        """
        position = _Position()
        try:
            paths = segments(self._directory, self._disk)
            for path in paths[: _first_needed(self._directory, paths, index)]:
                for _ in _records(self._disk, path, position, last=False):
                    pass
            contents = read(self._directory, index, position, self._disk)
        except WalError:
            return None
        if (index, term) not in contents.snapshots or index > contents.hard_state.commit:
            return None
        self._resume(index, contents, position)
        return contents

    def _resume(self, after_index: int, contents: Contents, position: _Position) -> None:
        """Prepare to append at `position`, where the reading of `contents` has ended."""
        disk = self._disk
        fd = self._fd
        if contents.is_torn:
            copy = self._path.with_name(self._path.name + ".broken")
            disk.copy(self._path, copy)
            log.warning("Repaired the log's torn tail", file=str(self._path), offset=position.offset, copy=str(copy))
        self._offset = position.offset
        self._crc = position.crc
        self._metadata = contents.metadata
        # Whatever a torn write left behind the end must not be read as records later.
        disk.truncate(fd, position.offset)
        _preallocate(disk, fd)
        # A killed process may have written this data, or created or renamed these files, without a sync. We rely on
        # them from now on, so they must be durable.
        disk.sync(fd)
        disk.sync_directory(self._directory)
        disk.sync_directory(self._directory.parent)
        self._is_synced = True
        self._state = contents.hard_state
        self.last_index = contents.entries[-1].index if contents.entries else after_index

    @property
    def metadata(self) -> bytes:
        return self._metadata

    def _add(self, kind: int, data: bytes) -> None:
        self._crc = google_crc32c.extend(self._crc, data)
        self._frame(Record(type=kind, crc=self._crc, data=data).SerializeToString())

    def _frame(self, record: bytes) -> None:
        length = len(record)
        padding = -length % 8
        word = length | (0x80 | padding) << 56 if padding else length
        if self._is_synced:
            word |= _AFTER_SYNC
            self._is_synced = False
        self._buffer.append(_WORD.pack(word) + record + bytes(padding))

    def _begin_segment(self) -> None:
        self._frame(Record(type=CRC, crc=self._crc).SerializeToString())
        self._add(METADATA, self._metadata)

    def save(self, state: HardState | None, entries: Sequence[Entry]) -> None:
        """Collect entries and state; nothing is on disk before `sync`."""
        for entry in entries:
            self._add(ENTRY, raft_codec.entry_bytes(entry))
        if entries:
            self.last_index = entries[-1].index
        if state is not None:
            self._state = state
            self._add(STATE, raft_codec.hard_state_bytes(state))

    def save_snapshot(self, index: int, term: int) -> None:
        """Record that the snapshot at `index` is on disk (call it after the snapshot is)."""
        self._add(SNAPSHOT, Snapshot(index=index, term=term).SerializeToString())
        self.last_index = max(self.last_index, index)

    def flush(self) -> None:
        """Write what is collected, without making it durable."""
        if not self._buffer:
            return
        data = b"".join(self._buffer)
        self._buffer.clear()
        self.written_bytes += len(data)
        view = memoryview(data)
        try:
            while view:
                written = self._disk.write_at(self._fd, view, self._offset)
                self._offset += written
                view = view[written:]
        except OSError as error:
            raise self._failed("write", error) from error

    def sync(self) -> None:
        """Write and make durable. A WalError from here is final: nothing of this log may be written or synced again."""
        self.flush()
        try:
            if self.fsyncs:
                self._disk.sync_data(self._fd)
        except OSError as error:
            raise self._failed("sync", error) from error
        if self._offset >= SEGMENT_BYTES:
            try:
                self._cut()
            except OSError as error:
                raise self._failed("cut", error) from error
        self._is_synced = self.fsyncs

    def _failed(self, what: str, error: OSError) -> WalError:
        self._buffer.clear()
        return WalError(f"wal: cannot {what} {self._path}, offset {self._offset}: {system_errors.cause(error)}")

    def _cut(self) -> None:
        """Start a new segment. It gets a temporary name first, so that a crash cannot leave a partial header."""
        disk = self._disk
        disk.truncate(self._fd, self._offset)
        disk.sync(self._fd)
        sequence = _parse_name(self._path)[0] + 1
        path = self._directory / segment_name(sequence, self.last_index + 1)
        temporary = self._directory / "0.tmp"
        disk.remove(temporary)
        fd = _open_segment(disk, temporary)
        old = self._fd
        self._fd = fd
        self._offset = 0
        self._begin_segment()
        self._add(STATE, raft_codec.hard_state_bytes(self._state))
        self.flush()
        disk.sync(fd)
        disk.rename(temporary, path)
        disk.sync_directory(self._directory)
        self._path = path
        disk.close(old)

    def release_to(self, index: int) -> None:
        """Remove the oldest segments beyond `max_files`, provided that the snapshot at `index` covers them."""
        paths = segments(self._directory, self._disk)
        excess = len(paths) - self.max_files if self.max_files else 0
        for path, following in list(itertools.pairwise(paths))[: max(excess, 0)]:
            if _parse_name(following)[1] > index:
                break
            self._disk.remove(path)

    def close(self) -> None:
        with contextlib.suppress(WalError):
            self.flush()
        self._disk.close(self._fd)


def _open_locked(disk: Disk, path: Path) -> int:
    try:
        return disk.open_locked(path)
    except BlockingIOError:
        raise _locked(path) from None


def _locked(path: Path) -> WalError:
    return WalError(f"wal: {path} is locked by another process")


def _open_segment(disk: Disk, path: Path) -> int:
    fd = _open_locked(disk, path)
    _preallocate(disk, fd)
    return fd


def _preallocate(disk: Disk, fd: int) -> None:
    """Reserve the whole segment, so that a sync need not write file metadata each time."""
    if disk.size(fd) < SEGMENT_BYTES:
        disk.allocate(fd, SEGMENT_BYTES)
