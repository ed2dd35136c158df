"""Random changes and syncs of a small tree, followed by a power cut that may be interrupted."""

import contextlib
import os
import random

import pytest

from kubette.machines.disk.lost_writes import Paths
from kubette.machines.tracing.unsynced import undo_log

NAMES = ("/a", "/b", "/c", "/a/a", "/a/b", "/b/a", "/a/a/a")
SEEDS = range(15)


class Disk:
    """Changes files, and tells the log as the tracer does."""

    def __init__(self, directory, seed=0):
        self.root = directory / str(seed)
        (self.root / "a/a").mkdir(parents=True)
        for name in ("b", "a/b", "a/a/a"):
            (self.root / name).write_text(name * 2000)
        self.log = undo_log.UndoLog(Paths(self.root, directory / "kept", directory / "report"))
        self.dice = random.Random(seed)

    def at(self, name):
        return self.root / name[1:]

    def change(self, call, *names, may_remove=True):
        begun = self.log.begin_change(names, may_remove)
        with contextlib.suppress(OSError):
            call(*map(self.at, names))
        self.log.finish_change(begun)

    def write(self, name, offset, data):
        if self.at(name).is_file():
            self.log.will_write(name, range(offset, offset + len(data) if data else 1 << 63))
            with self.at(name).open("r+b") as file:
                file.seek(offset)
                file.write(data) if data else file.truncate()

    def act(self):
        name, other = self.dice.sample(NAMES, 2)
        actions = [
            lambda: self.change(os.rename, name, other),
            lambda: self.change(self.dice.choice([os.mkdir, os.mknod]), name),
            lambda: self.change(self.dice.choice([os.rmdir, os.unlink]), name),
            lambda: self.change(lambda path: os.link(self.at(other), path), name),
            lambda: self.change(lambda path: path.chmod(0o700 + self.dice.randrange(8)), name, may_remove=False),
            lambda: self.write(name, self.dice.randrange(9000), self.dice.randbytes(self.dice.choice([0, 5, 5000]))),
        ]
        self.dice.choice(actions)()

    def sync(self, name):
        if self.at(name).exists():
            self.log.sync(name, self.at(name).stat().st_ino)

    def state_of(self, name):
        path = self.at(name)
        if not path.exists():
            return None
        return path.stat().st_mode, path.read_bytes() if path.is_file() else sorted(os.listdir(path))

    def state(self):
        return {name: self.state_of(name) for name in ("/", *NAMES)}

    def cut(self):
        with contextlib.closing(self.log):
            self.log.undo_all()
        return list(self.log.caveats)


def test_without_a_sync_everything_is_undone(tmp_path):
    for seed in SEEDS:
        disk = Disk(tmp_path, seed)
        before = disk.state()
        for _ in range(40):
            disk.act()
        assert (disk.cut(), disk.state()) == ([], before), seed


def test_the_file_or_directory_of_the_last_sync_is_as_it_was_then(tmp_path):
    for seed in SEEDS:
        disk = Disk(tmp_path, seed)
        for _ in range(5):
            name = disk.dice.choice([each for each in ("/", *NAMES) if disk.at(each).exists()])
            disk.sync(name)
            synced = disk.state_of(name)
            for _ in range(12):
                disk.act()
        assert (disk.cut(), disk.state_of(name)) == ([], synced), seed


def test_a_replaced_file_is_whole_at_every_step_of_the_cut(tmp_path, monkeypatch):
    def watched(call):
        def call_and_look(*arguments, **keywords):
            call(*arguments, **keywords)
            seen.add(disk.at("/b").read_text()[:3])

        return call_and_look

    seen = set()
    disk = Disk(tmp_path)
    disk.change(os.rename, "/a/b", "/b")
    for name in ("rename", "link", "unlink"):
        monkeypatch.setattr(os, name, watched(getattr(os, name)))
    disk.cut()
    assert seen == {"a/b", "bbb"}


def test_a_link_that_appeared_unseen_does_not_lead_the_cut_off_the_disk(tmp_path):
    disk = Disk(tmp_path)
    disk.change(os.mknod, "/a/new")
    disk.at("/a").rename(tmp_path / "outside")
    disk.at("/a").symlink_to(tmp_path / "outside")
    assert disk.cut() == ["a change was kept: it was also changed in a way that the tracer cannot see"]
    assert (tmp_path / "outside/new").exists()


@pytest.mark.parametrize("limit", ["_CHANGES_MAX", "_DELETED_BYTES_MAX"])
def test_beyond_a_limit_the_earlier_changes_are_kept(tmp_path, monkeypatch, limit):
    monkeypatch.setattr(undo_log, limit, 1)
    disk = Disk(tmp_path)
    disk.change(os.unlink, "/a/a/a")
    disk.change(os.unlink, "/b")
    assert "too many unsynced changes" in disk.cut()[0]
    assert (disk.at("/a/a/a").exists(), disk.at("/b").exists()) == (False, True)
