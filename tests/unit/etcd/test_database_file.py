"""A backup that is restored under a running member stays whole, whatever the member is doing at that moment."""

import contextlib

import pytest

from kubette.etcd.state.apply import empty_state
from kubette.etcd.storage import snapshotter
from kubette.etcd.storage.database_file import DatabaseFile
from kubette.etcd.storage.disk import SystemDisk
from kubette.raft.messages import ConfState


@pytest.mark.parametrize("is_restored_at_once", [False, True])
@pytest.mark.parametrize("step", ["create", "sync", "open_locked", "rename", "sync_directory", "close", "allocate"])
def test_a_directory_that_is_moved_during_a_rewrite_is_not_written_again(tmp_path, step, is_restored_at_once):
    path = tmp_path / "snap/db"
    path.parent.mkdir()
    image = snapshotter.capture(empty_state(1), ConfState((1,)))
    disk = SystemDisk()

    def restore():
        path.parent.mkdir()
        path.write_bytes(b"backup")

    def move_and_go_on(*arguments):
        delattr(disk, step)
        path.parent.rename(tmp_path / "old")
        if is_restored_at_once:
            restore()
        return getattr(disk, step)(*arguments)

    with contextlib.closing(DatabaseFile(path, disk)) as database:
        database.rewrite(image)
        setattr(disk, step, move_and_go_on)
        with contextlib.suppress(OSError):
            database.rewrite(image)
        if not is_restored_at_once:
            restore()

        with pytest.raises(OSError, match="moved, deleted or replaced"):
            database.rewrite(image)

    assert path.read_bytes() == b"backup"
    assert list(path.parent.iterdir()) == [path]
