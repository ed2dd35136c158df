"""A backup that is restored under a running member stays whole, whatever the member is doing at that moment."""

import contextlib
import os
import shutil

import pytest

from kubette.etcd.state.apply import empty_state
from kubette.etcd.storage import snapshotter
from kubette.etcd.storage.database_file import DatabaseFile
from kubette.etcd.storage.pinned_disk import PinnedDisk
from kubette.raft.messages import ConfState


@pytest.mark.parametrize("is_restored_at_once", [False, True])
@pytest.mark.parametrize("step", ["create", "sync", "open_locked", "rename", "sync_directory", "close", "allocate"])
def test_a_rewrite_follows_its_directory_when_that_is_moved(tmp_path, step, is_restored_at_once):
    path = tmp_path / "snap/db"
    path.parent.mkdir()
    image = snapshotter.capture(empty_state(1), ConfState((1,)))
    disk = PinnedDisk()
    disk.pin(path.parent)

    def restore():
        path.parent.mkdir()
        path.write_bytes(b"backup")

    def move_and_go_on(*arguments, **named):
        delattr(disk, step)
        path.parent.rename(tmp_path / "old")
        if is_restored_at_once:
            restore()
        return getattr(disk, step)(*arguments, **named)

    with disk, contextlib.closing(DatabaseFile(path, disk)) as database:
        database.rewrite(image)
        setattr(disk, step, move_and_go_on)
        database.rewrite(image)
        if not is_restored_at_once:
            restore()
        database.rewrite(image)

    assert path.read_bytes() == b"backup"
    assert list(path.parent.iterdir()) == [path]


@pytest.mark.parametrize("put", [os.rename, shutil.copyfile])
def test_a_backup_in_place_of_the_file_alone_is_not_written(tmp_path, put):
    path = tmp_path / "db"
    image = snapshotter.capture(empty_state(1), ConfState((1,)))
    (tmp_path / "backup").write_bytes(b"backup")
    with contextlib.closing(DatabaseFile(path, PinnedDisk())) as database:
        database.rewrite(image)
        put(tmp_path / "backup", path)
        for write in (database.append, database.rewrite, DatabaseFile(path, PinnedDisk()).rewrite):
            with pytest.raises(OSError, match="moved, deleted or replaced"):
                write(image)
    assert path.read_bytes() == b"backup"
