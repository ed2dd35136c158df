"""The bytes of the write-ahead log: its format, and which damage counts as a torn write and which as corruption."""

import struct
from pathlib import Path

import google_crc32c
import pytest

from kubette.etcd.storage import wal
from kubette.etcd_api import raft_pb2, wal_pb2
from kubette.raft.messages import Entry, HardState

# These numbers are the format, so they are not taken from the module.
METADATA, ENTRY, STATE, CRC, SNAPSHOT = range(1, 6)
AFTER_SYNC = 1 << 59
SECTOR = 512
Row = tuple[int, bytes]


def entry(term: int, index: int, data: bytes = b"x") -> Row:
    return ENTRY, raft_pb2.Entry(Type=0, Term=term, Index=index, Data=data).SerializeToString()


def state(term: int, commit: int) -> Row:
    return STATE, raft_pb2.HardState(term=term, vote=1, commit=commit).SerializeToString()


def snapshot(index: int, term: int) -> Row:
    return SNAPSHOT, wal_pb2.Snapshot(index=index, term=term).SerializeToString()


def framed(record: wal_pb2.Record, flags: int = 0) -> bytes:
    data = record.SerializeToString()
    padding = -len(data) % 8
    word = len(data) | flags | ((0x80 | padding) << 56 if padding else 0)
    return struct.pack("<Q", word) + data + bytes(padding)


def segment(*rows: Row, crc: int = 0, marked: int = -1) -> list[bytes]:
    """Return the frames of a segment. The row at `marked` is the first after a sync."""
    frames = [framed(wal_pb2.Record(type=CRC, crc=crc))]
    for position, (kind, data) in enumerate([(METADATA, b"m"), *rows], -1):
        crc = google_crc32c.extend(crc, data)
        frames.append(framed(wal_pb2.Record(type=kind, crc=crc, data=data), AFTER_SYNC * (position == marked >= 0)))
    return frames


def store(directory: Path, *contents: bytes) -> None:
    for sequence, content in enumerate(contents):
        (directory / wal.segment_name(sequence, 9 * sequence)).write_bytes(content)


def read(directory: Path, *rows: Row, after: int = 0) -> wal.Contents:
    store(directory, b"".join(segment(*rows)))
    return wal.read(directory, after)


@pytest.fixture(autouse=True)
def small_segments(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(wal, "SEGMENT_BYTES", 4096)


def test_a_log_is_written_in_the_stored_format(tmp_path: Path) -> None:
    log = wal.Wal.create(tmp_path / "wal", b"m")
    log.save(HardState(1, 1, 0), [Entry(1, 1, b"x"), Entry(1, 2, b"xx")])
    log.close()
    expected = b"".join(segment(snapshot(0, 0), entry(1, 1), entry(1, 2, b"xx"), state(1, 0), marked=1))
    assert (tmp_path / "wal/0000000000000000-0000000000000000.wal").read_bytes() == expected.ljust(4096, b"\0")
    assert log.written_bytes == len(expected)


@pytest.mark.parametrize("fsyncs", [True, False])
def test_only_a_real_sync_marks_the_next_record(tmp_path: Path, fsyncs: bool) -> None:
    read(tmp_path, entry(1, 1))
    log, _ = wal.Wal.open(tmp_path, 0)
    log.fsyncs = fsyncs
    for index in (2, 3):
        log.save(None, [Entry(1, index, b"x")])
        log.sync()
    log.close()
    rows = (entry(1, 1), entry(1, 2), entry(1, 3))
    expected = segment(*rows, marked=1)[:-1] + segment(*rows, marked=2 if fsyncs else -1)[-1:]
    assert wal.segments(tmp_path)[0].read_bytes() == b"".join(expected).ljust(4096, b"\0")


def test_a_log_is_torn_exactly_if_it_ends_inside_a_record(tmp_path: Path) -> None:
    *whole, last = segment(entry(1, 1), entry(1, 2))
    for kept in range(len(last) + 1):
        store(tmp_path, b"".join(whole) + last[:kept])
        contents = wal.read(tmp_path, 0)
        assert (contents.is_torn, len(contents.entries)) == (0 < kept < len(last), 1 + (kept == len(last))), kept
    store(tmp_path, b"".join(whole) + bytes(7))
    assert not wal.read(tmp_path, 0).is_torn


def test_a_torn_tail_is_copied_and_cannot_come_back(tmp_path: Path) -> None:
    torn = bytearray(b"".join(segment(entry(1, 1), entry(1, 2, b"x" * 1500), entry(1, 3))))
    torn[SECTOR : 2 * SECTOR] = bytes(SECTOR)
    store(tmp_path, bytes(torn))
    wal.Wal.open(tmp_path, 0)[0].close()
    (path,) = wal.segments(tmp_path)
    assert path.read_bytes() == b"".join(segment(entry(1, 1))).ljust(4096, b"\0")
    wal.Wal.open(tmp_path, 0)[0].close()
    assert Path(f"{path}.broken").read_bytes() == torn


def test_only_the_last_segment_can_be_torn(tmp_path: Path) -> None:
    """An earlier segment was synced before the next one began, so whatever it lacks was acknowledged."""
    for filler in range(8):  # The checksums differ, in both directions.
        *whole, last = segment(entry(1, 1), entry(1, 2, b"%d" % filler * 1500))
        crc = wal_pb2.Record.FromString(last[8 : 8 + struct.unpack_from("<I", last)[0]]).crc
        following = b"".join(segment(state(1, 2), crc=crc))
        store(tmp_path, b"".join(whole) + last, following)
        assert len(wal.read(tmp_path, 0).entries) == 2
        for damaged in (b"", last[:3], last[:100], last[:100].ljust(len(last), b"\0")):
            store(tmp_path, b"".join(whole) + damaged, following)
            with pytest.raises(wal.WalError, match=r"crc mismatch|beyond the end"):
                wal.read(tmp_path, 0)
            with pytest.raises(wal.WalError, match=r"crc mismatch|beyond the end"):
                wal.snapshot_positions(tmp_path)
            log = wal.Wal.lock(tmp_path)
            assert log.maybe_recover(9, 1) is None
            log.close()


@pytest.mark.parametrize(("stray_at", "is_corrupt"), [(SECTOR - 1, True), (SECTOR, False)])
def test_the_rest_of_the_last_sector_must_be_empty(tmp_path: Path, stray_at: int, is_corrupt: bool) -> None:
    """A later sector may hold a part of a write whose beginning has not reached the disk."""
    store(tmp_path, b"".join(segment(entry(1, 1))).ljust(stray_at, b"\0") + b"x")
    if is_corrupt:
        with pytest.raises(wal.WalError, match="record length 0"):
            wal.read(tmp_path, 0)
    else:
        assert len(wal.read(tmp_path, 0).entries) == 1


def test_a_short_record_is_torn_if_its_part_in_the_next_sector_is_empty(tmp_path: Path) -> None:
    """That holds although a later record of the same write has left something in that sector."""
    *whole, last = segment(entry(1, 1, b"x" * 500), entry(1, 2))
    store(tmp_path, b"".join(whole)[:SECTOR].ljust(len(b"".join(whole)), b"\0") + last)
    assert wal.read(tmp_path, 0).is_torn


@pytest.mark.parametrize(
    ("tail", "is_corrupt"),
    [
        (struct.pack("<Q", AFTER_SYNC | 9) + b"\x08\x02\x10", True),
        (struct.pack("<Q", AFTER_SYNC | wal.MAX_RECORD_BYTES) + b"\x08\x02\x10", True),
        (struct.pack("<Q", 9) + b"\x08\x02\x10", False),
        (bytes(1) + struct.pack("<Q", AFTER_SYNC | 9) + b"\x08\x02\x10", False),
        (struct.pack("<Q", AFTER_SYNC | 1 << 40) + b"\x08\x02\x10", False),
    ],
    ids=[
        "a record after a sync",
        "the largest record after a sync",
        "a record of the same write",
        "data that is not aligned",
        "data with no such length",
    ],
)
def test_a_hole_is_corruption_only_before_a_record_that_followed_a_sync(
    tmp_path: Path, tail: bytes, is_corrupt: bool
) -> None:
    content = b"".join(segment(entry(1, 1, b"x" * 1500)))
    store(tmp_path, content[:SECTOR].ljust(len(content), b"\0") + tail)
    if is_corrupt:
        with pytest.raises(wal.WalError, match="crc mismatch"):
            wal.read(tmp_path, 0)
    else:
        assert wal.read(tmp_path, 0).is_torn


def test_a_torn_value_that_looks_like_later_records_is_still_torn(tmp_path: Path) -> None:
    imitation = struct.pack("<Q", AFTER_SYNC | 9) + b"\x08\x02\x10xxxxx"
    for shift in range(8):  # One of these values is aligned like real records.
        torn = bytearray(b"".join(segment(entry(1, 1, b"x" * shift + imitation * 100))))
        torn[SECTOR : 2 * SECTOR] = bytes(SECTOR)
        store(tmp_path, bytes(torn))
        assert wal.read(tmp_path, 0).is_torn


@pytest.mark.parametrize(
    "tail",
    [
        struct.pack("<Q", 1 << 40),
        struct.pack("<Q", 99) + b"\x09\x00",
        struct.pack("<Q", 99) + b"\x08\x02\x10\x01\x1a\x05",
    ],
    ids=["larger than any record", "before no record", "not the record's own"],
)
def test_a_wrong_length_is_not_taken_for_a_torn_write(tmp_path: Path, tail: bytes) -> None:
    store(tmp_path, b"".join(segment(entry(1, 1))) + tail)
    with pytest.raises(wal.WalError, match="beyond the end"):
        wal.read(tmp_path, 0)


@pytest.mark.parametrize("filler", [b"", b"x\0" * 3 * SECTOR], ids=["in one sector", "over several sectors"])
def test_a_last_record_that_is_wrong_but_has_no_empty_sector_is_corrupt(tmp_path: Path, filler: bytes) -> None:
    content = b"".join(segment(entry(1, 1, filler + b"right")))
    store(tmp_path, content.replace(b"right", b"wrong") + bytes(2 * SECTOR))
    with pytest.raises(wal.WalError, match="crc mismatch"):
        wal.read(tmp_path, 0)


def test_a_record_that_begins_with_an_endless_number_is_reported_as_damage(tmp_path: Path) -> None:
    store(tmp_path, b"".join(segment()) + struct.pack("<Q", 16) + b"\x08" + b"\xff" * 12 + b"\x01xx")
    with pytest.raises(wal.WalError, match="broken record"):
        wal.read(tmp_path, 0)


def test_the_bits_of_the_padding_count_only_with_the_sign_bit(tmp_path: Path) -> None:
    for size in range(1, 9):  # One of these entries needs no padding.
        *first, middle, last = segment(entry(1, 1, b"x" * size), entry(1, 2))
        flags = middle[7] or 0x47
        store(tmp_path, b"".join([*first, middle[:7], bytes([flags]), middle[8:], last]))
        assert len(wal.read(tmp_path, 0).entries) == 2


def test_a_record_may_be_as_large_as_the_limit(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    *whole, last = segment(entry(1, 1, b"x" * 100))
    (length,) = struct.unpack_from("<I", last)
    monkeypatch.setattr(wal, "MAX_RECORD_BYTES", length)
    store(tmp_path, b"".join(whole) + last[:50])
    assert wal.read(tmp_path, 0).is_torn
    store(tmp_path, b"".join(whole) + last)
    assert len(wal.read(tmp_path, 0).entries) == 1
    monkeypatch.setattr(wal, "MAX_RECORD_BYTES", length - 1)
    with pytest.raises(wal.WalError, match=f"record length {length}"):
        wal.read(tmp_path, 0)


@pytest.mark.parametrize(
    ("row", "text"),
    [
        (entry(3, 4), "gap before entry 4"),
        (entry(2, 3), "term goes back from 3 to 2"),
        (state(2, 0), "no hard state"),
        ((STATE, entry(5, 5)[1].replace(b"\x08\x00", b"\x08\x05")), "no hard state"),
        ((ENTRY, state(1, 3)[1]), "no entry"),
        ((ENTRY, state(7, 3)[1]), "no entry"),
        ((ENTRY, raft_pb2.Entry(Term=3).SerializePartialToString()), "no entry"),
        ((ENTRY, raft_pb2.Entry(Index=3).SerializePartialToString()), "no entry"),
        ((ENTRY, b"\xff"), "cannot be decoded"),
        ((METADATA, b"other"), "conflicting metadata"),
        ((9, b""), "unexpected record type 9"),
    ],
)
def test_a_record_that_cannot_follow_is_refused_with_its_offset(tmp_path: Path, row: Row, text: str) -> None:
    before = (entry(1, 1), entry(3, 2), state(3, 0))
    offset = len(b"".join(segment(*before)))
    with pytest.raises(wal.WalError, match=f"{text}.*offset {offset}$"):
        read(tmp_path, *before, row)


@pytest.mark.parametrize(
    ("after", "index", "term", "kept"),
    [
        (0, 1, 1, []),
        (0, 1, 3, []),
        (0, 1, 2, [1, 2, 3]),
        (0, 4, 9, [1, 2, 3]),
        (0, 9, 9, [1, 2, 3]),
        (2, 1, 1, [3]),
        (2, 2, 1, []),
    ],
)
def test_a_snapshot_discards_entries_only_if_it_contradicts_the_one_at_its_index(
    tmp_path: Path, after: int, index: int, term: int, kept: list[int]
) -> None:
    contents = read(tmp_path, entry(2, 1), entry(2, 2), entry(2, 3), snapshot(index, term), after=after)
    assert [each.index for each in contents.entries] == kept


def test_a_snapshot_does_not_contradict_an_entry_before_its_index(tmp_path: Path) -> None:
    assert read(tmp_path, entry(1, 1), entry(2, 3), snapshot(2, 2), after=2).entries == [Entry(2, 3, b"x")]


@pytest.mark.parametrize("tail", [b"", b"\x20"], ids=["whole", "torn"])
def test_only_a_recorded_and_committed_snapshot_may_be_loaded(tmp_path: Path, tail: bytes) -> None:
    rows = (snapshot(2, 7), entry(7, 3), snapshot(3, 7), state(7, 3), entry(7, 4), snapshot(4, 7))
    store(tmp_path, b"".join(segment(*rows)) + tail)
    assert wal.snapshot_positions(tmp_path) == [(2, 7), (3, 7)]
    log = wal.Wal.lock(tmp_path)
    assert [log.maybe_recover(*position) for position in ((4, 7), (3, 6))] == [None, None]
    contents = log.maybe_recover(3, 7)
    assert contents is not None
    assert (contents.entries, log.metadata) == ([Entry(7, 4, b"x")], b"m")
    log.save(None, [Entry(7, 5)])
    log.close()
    assert [each.index for each in wal.read(tmp_path, 3).entries] == [4, 5]


def test_segments_are_chosen_by_their_hexadecimal_names(tmp_path: Path) -> None:
    for sequence, index in ((15, 16), (16, 32)):
        (tmp_path / wal.segment_name(sequence, index)).write_bytes(b"".join(segment()))
    with pytest.raises(wal.WalError, match="holds index 15"):
        wal.read(tmp_path, 15)
    with pytest.raises(wal.WalError, match="crc mismatch between segments"):
        wal.read(tmp_path, 31)
    assert wal.read(tmp_path, 32).metadata == b"m"
    (tmp_path / wal.segment_name(18, 48)).touch()
    with pytest.raises(wal.WalError, match="not continuous"):
        wal.segments(tmp_path)
