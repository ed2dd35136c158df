"""Snapshot files of which the hash is wrong, although the database is right, and the other way round."""

from pathlib import Path

import pytest

from kubette.etcd.state.apply import empty_state
from kubette.etcd.storage import bbolt, snapshot_files, snapshotter
from kubette.raft.messages import ConfState

URL = "http://localhost:2380"


def test_the_hash_is_compared_when_a_snapshot_is_restored_and_only_then(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    file = tmp_path / "file"
    snapshotter.write_database(file, snapshotter.capture(empty_state(1), ConfState((1,))))
    without = snapshot_files.status(file)
    target = snapshot_files.Target(
        "one", tmp_path / "data", tmp_path / "data" / "member" / "wal", (URL,), f"one={URL}", "token"
    )
    with pytest.raises(snapshot_files.SnapshotFileError, match="missing hash"):
        snapshot_files.restore(file, target)
    file.write_bytes(file.read_bytes() + bytes(snapshot_files.HASH_BYTES))
    assert snapshot_files.status(file) == without
    with pytest.raises(snapshot_files.SnapshotFileError, match="expected sha256"):
        snapshot_files.restore(file, target)
    synced: list[Path] = []
    monkeypatch.setattr("kubette.etcd.storage.disk.SystemDisk.sync_directory", synced.append)
    snapshot_files.restore(file, target, skip_hash_check=True)
    assert {tmp_path, target.data_dir, target.data_dir / "member"} <= {*synced}, (
        "a power cut must not leave an empty place for a new cluster"
    )
    assert (target.data_dir / "member" / "snap" / "db").exists()


def test_a_database_that_is_broken_inside_is_refused_in_words(tmp_path: Path) -> None:
    """One of bbolt's own, which carries no checksums."""
    database = tmp_path / "member" / "snap" / "db"
    database.parent.mkdir(parents=True)
    snapshot_files.write_database(database, {b"key": [(b"no revision", b"")], b"meta": []})
    with pytest.raises(snapshot_files.SnapshotFileError, match="integrity check failed"):
        snapshot_files.hash_kv(database, 0)
    content = bytearray(database.read_bytes())
    content[2 * bbolt.PAGE_BYTES : -bbolt.PAGE_BYTES] = bytes(len(content) - 3 * bbolt.PAGE_BYTES)
    content[-bbolt.PAGE_BYTES :] = bytes(bbolt.PAGE_BYTES)
    database.write_bytes(content)
    with pytest.raises(snapshot_files.SnapshotFileError, match="integrity check failed"):
        snapshot_files.defragment(tmp_path)
    assert database.read_bytes() == content
