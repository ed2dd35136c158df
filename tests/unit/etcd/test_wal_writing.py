"""How the write-ahead log uses its disk: what is durable when, how segments follow each other, and how it fails."""

import errno
import os
from pathlib import Path

import pytest

from kubette.etcd.storage import wal
from kubette.etcd.storage.disk import Buffer, SystemDisk
from kubette.raft.messages import Entry, HardState

SEGMENT_BYTES = 1024
FILLS_A_SEGMENT = b"x" * SEGMENT_BYTES


class StrictDisk(SystemDisk):
    """Knows what a power cut would lose, and refuses to give a final name to that. Its writes are short."""

    def __init__(self) -> None:
        self.unsynced: set[int | Path] = set()  # descriptors and directories
        self.opened: set[int] = set()
        self.failing = ""

    def _maybe_fail(self, call: str) -> None:
        if call == self.failing:
            raise OSError(errno.EIO, os.strerror(errno.EIO))

    def open_locked(self, path: Path, create: bool = True) -> int:
        if not path.exists():
            self.unsynced.add(path.parent)
        fd = super().open_locked(path, create)
        self.opened.add(fd)
        return fd

    def write_at(self, fd: int, data: Buffer, offset: int) -> int:
        self._maybe_fail("write")
        self.unsynced.add(fd)
        return super().write_at(fd, data[:100], offset)

    def truncate(self, fd: int, size: int) -> None:
        self._maybe_fail("cut")
        self.unsynced.add(fd)
        super().truncate(fd, size)

    def sync(self, fd: int) -> None:
        self._maybe_fail("sync")
        self.unsynced.discard(fd)

    sync_data = sync

    def sync_directory(self, path: Path) -> None:
        self.unsynced.discard(path)

    def rename(self, source: Path, target: Path) -> None:
        assert self.unsynced <= {target.parent}
        assert source.is_dir() or any(source.read_bytes())
        self.unsynced.add(target.parent)
        super().rename(source, target)

    def close(self, fd: int) -> None:
        self.opened.remove(fd)
        super().close(fd)


@pytest.fixture
def disk(monkeypatch: pytest.MonkeyPatch) -> StrictDisk:
    monkeypatch.setattr(wal, "SEGMENT_BYTES", SEGMENT_BYTES)
    return StrictDisk()


@pytest.fixture
def directory(tmp_path: Path) -> Path:
    return tmp_path / "wal"


def first_indexes(directory: Path) -> list[int]:
    return [int(path.stem.partition("-")[2], 16) for path in wal.segments(directory)]


def test_a_segment_has_the_size_of_upstreams() -> None:
    assert 64_000_000 <= wal.SEGMENT_BYTES <= 64 << 20


def test_nothing_can_be_lost_once_a_call_has_returned(directory: Path, disk: StrictDisk) -> None:
    entries = [Entry(1, 1, b"first"), Entry(1, 2, b"x"), Entry(1, 3, FILLS_A_SEGMENT), Entry(1, 4, b"x")]
    log = wal.Wal.create(directory, b"m", HardState(1, 1, 1), entries[:1], disk)
    assert not disk.unsynced
    assert wal.read(directory, 0) == wal.Contents(b"m", HardState(1, 1, 1), entries[:1], [(0, 0)])
    for count, entry in enumerate(entries[1:], 2):
        log.save(None, [entry])
        log.sync()
        assert not disk.unsynced
        assert wal.read(directory, 0).entries == entries[:count]
    log.close()
    assert not disk.opened


def test_without_fsyncs_the_log_is_only_written(directory: Path, disk: StrictDisk) -> None:
    log = wal.Wal.create(directory, b"m", disk=disk)
    log.fsyncs = False
    log.save(None, [Entry(1, 1)])
    log.sync()
    assert disk.unsynced
    assert wal.read(directory, 0).entries == [Entry(1, 1)]
    log.close()


def test_what_a_crash_has_left_under_temporary_names_is_not_used(directory: Path, disk: StrictDisk) -> None:
    temporary = Path(f"{directory}.tmp")
    temporary.mkdir()
    (temporary / wal.segment_name(7, 7)).touch()
    log = wal.Wal.create(directory, b"m", disk=disk)
    (directory / "0.tmp").write_bytes(b"\xff" * SEGMENT_BYTES)
    log.save(None, [Entry(1, 1, FILLS_A_SEGMENT)])
    log.sync()
    log.close()
    assert first_indexes(directory) == [0, 2]
    assert len(wal.read(directory, 0).entries) == 1


@pytest.mark.parametrize("is_reopened", [False, True])
@pytest.mark.parametrize(("last_entry", "snapshot", "following"), [(0, 0, 1), (3, 1, 4), (3, 7, 8)])
def test_a_new_segment_is_named_for_the_next_index_and_stands_alone(
    directory: Path, disk: StrictDisk, is_reopened: bool, last_entry: int, snapshot: int, following: int
) -> None:
    log = wal.Wal.create(directory, b"m", disk=disk)
    log.save(HardState(2, 1, 0), [Entry(1, index) for index in range(1, last_entry + 1)])
    log.save_snapshot(snapshot, 1)
    if is_reopened:
        log.close()
        log, _ = wal.Wal.open(directory, snapshot, disk)
    while len(wal.segments(directory)) == 1:
        log.save_snapshot(0, 0)
        log.sync()
    log.close()
    assert first_indexes(directory) == [0, following]
    assert wal.read(directory, following) == wal.Contents(b"m", HardState(2, 1, 0))
    assert wal.segments(directory)[1].stat().st_size == SEGMENT_BYTES


def test_a_segment_that_is_exactly_full_is_cut(
    directory: Path, disk: StrictDisk, monkeypatch: pytest.MonkeyPatch
) -> None:
    log = wal.Wal.create(directory, b"m", disk=disk)
    size = log.written_bytes
    monkeypatch.setattr(wal, "SEGMENT_BYTES", size)
    log.sync()
    log.close()
    assert first_indexes(directory) == [0, 1]
    assert wal.segments(directory)[0].stat().st_size == size


def test_an_overfull_segment_keeps_its_end_on_a_disk_without_fallocate(
    directory: Path, disk: StrictDisk, monkeypatch: pytest.MonkeyPatch
) -> None:
    """etcd has stopped between its last write and the start of a new segment."""

    def unsupported(*_: int) -> None:
        raise OSError(errno.EOPNOTSUPP, os.strerror(errno.EOPNOTSUPP))

    monkeypatch.setattr(os, "posix_fallocate", unsupported)
    entries = [Entry(1, 1, FILLS_A_SEGMENT)]
    log = wal.Wal.create(directory, b"m", disk=disk)
    log.save(None, entries)
    log.close()
    wal.Wal.open(directory, 0, disk)[0].close()
    assert wal.read(directory, 0).entries == entries


@pytest.mark.parametrize(
    ("max_files", "snapshot", "first"),
    [(None, 99, 4), (2, 99, 7), (1, 99, 8), (1, 4, 4), (1, 3, 3), (1, 1, 0), (0, 99, 0), (8, 99, 0), (9, 99, 0)],
)
def test_only_surplus_segments_that_a_snapshot_covers_are_removed(
    directory: Path, disk: StrictDisk, max_files: int | None, snapshot: int, first: int
) -> None:
    log = wal.Wal.create(directory, b"m", disk=disk)
    for index in range(1, 8):
        log.save(None, [Entry(1, index, FILLS_A_SEGMENT)])
        log.sync()
    if max_files is not None:
        log.max_files = max_files
    log.release_to(snapshot)
    log.close()
    assert first_indexes(directory) == [index for index in (0, 2, 3, 4, 5, 6, 7, 8) if index >= first]


def test_no_segment_is_removed_from_the_middle(directory: Path, disk: StrictDisk) -> None:
    """A leader has replaced entries here, so a later segment is named for a lower index."""
    log = wal.Wal.create(directory, b"m", entries=[Entry(1, 1), Entry(1, 2)], disk=disk)
    for entry in (Entry(1, 3, FILLS_A_SEGMENT), Entry(2, 2, FILLS_A_SEGMENT)):
        log.save(None, [entry])
        log.sync()
    log.max_files = 1
    log.release_to(3)
    log.close()
    assert first_indexes(directory) == [0, 4, 3]


@pytest.mark.parametrize("call", ["write", "sync", "cut"])
def test_a_failure_of_the_disk_names_the_call_and_the_file(directory: Path, disk: StrictDisk, call: str) -> None:
    log = wal.Wal.create(directory, b"m", disk=disk)
    log.save(None, [Entry(1, 1, FILLS_A_SEGMENT)])
    disk.failing = call
    with pytest.raises(wal.WalError, match=f"cannot {call} {directory}/0+-0+.wal, offset .*nput/output error"):
        log.sync()
    log.save(None, [Entry(1, 2)])
    log.close()
    assert not disk.opened


def test_what_was_collected_during_a_failed_sync_is_never_written(directory: Path, disk: StrictDisk) -> None:
    log = wal.Wal.create(directory, b"m", disk=disk)

    def fail(fd: int) -> None:
        log.save(None, [Entry(1, 1)])
        raise OSError(errno.EIO, os.strerror(errno.EIO))

    disk.sync_data = fail
    with pytest.raises(wal.WalError):
        log.sync()
    log.close()
    assert wal.read(directory, 0).entries == []


def test_a_log_that_cannot_be_read_is_not_left_locked(directory: Path, disk: StrictDisk) -> None:
    directory.mkdir()
    (directory / wal.segment_name(0, 0)).touch()
    with pytest.raises(wal.WalError, match="no metadata"):
        wal.Wal.open(directory, 0, disk)
    assert not disk.opened


def test_a_log_whose_owner_has_just_begun_a_segment_is_still_locked(directory: Path, disk: StrictDisk) -> None:
    owner = wal.Wal.create(directory, b"m", disk=disk)

    class Overtaken(StrictDisk):
        def open_locked(self, path: Path, create: bool = True) -> int:
            owner.save(None, [Entry(1, 1, FILLS_A_SEGMENT)])
            owner.sync()
            return super().open_locked(path, create)

    other = Overtaken()
    with pytest.raises(wal.WalError, match="locked by another process"):
        wal.Wal.lock(directory, other)
    assert not other.opened
    owner.close()
