"""kubette takes and deletes only the directories that it made."""

import errno
import itertools
import os
import subprocess
import sys
from pathlib import Path

import pytest

from kubette.kernel import syscalls
from kubette.machines import layout, spec
from kubette.machines.errors import OwnershipError
from kubette.machines.host import ownership
from kubette.machines.isolation import cgroups

DISK = {"machines/node01/etc/fstab": "# made by kubette at each boot"}


def fill(directory: Path, contents: dict[str, str]) -> Path:
    for name, text in contents.items():
        (directory / name).parent.mkdir(parents=True, exist_ok=True)
        (directory / name).write_text(text)
    return directory


@pytest.fixture
def ours(tmp_path: Path) -> Path:
    ownership.claim(tmp_path / "ours")
    return fill(tmp_path / "ours", DISK)


@pytest.mark.parametrize("name", ["thesis.txt", "cluster.json", "logs/supervisor.log", "kubeconfig", "machines/a/b"])
def test_a_users_directory_is_neither_taken_nor_removed_nor_listed(tmp_path, name):
    notes = fill(tmp_path / "notes", {name: '{"name": "notes"}'})
    for act, path in ((ownership.claim, notes), (ownership.remove, notes), (ownership.remove, notes / name)):
        with pytest.raises(OwnershipError, match=str(path)):
            act(path)
    assert (notes / name).exists()
    assert layout.clusters(tmp_path) == []


def test_a_saved_copy_of_the_state_makes_no_cluster(tmp_path):
    layout.Layout(tmp_path).save(spec.plan("a", 1, 0, "v1.37.1"))
    assert not ownership.is_ours(tmp_path)


def test_files_and_foreign_links_are_refused(tmp_path):
    (tmp_path / "file").touch()
    (tmp_path / "dangling").symlink_to("nowhere")
    (tmp_path / "foreign").symlink_to(tmp_path)
    for act, path in itertools.product((ownership.claim, ownership.remove), tmp_path.iterdir()):
        with pytest.raises(OwnershipError, match=str(path)):
            act(path)


@pytest.mark.parametrize(
    "left", [{"up.lock": ""}, {"up.lock": "", "copying/a": ""}, DISK, DISK | {"cluster.json": "{"}]
)
def test_what_an_earlier_release_left_is_removed(tmp_path, left):
    ownership.remove(fill(tmp_path / "old", left))
    assert os.listdir(tmp_path) == []


def test_strangers_survive_a_purge_and_then_block_the_name(ours):
    fill(ours, {"thesis.txt": "x", "tmp_results": "x", "tmpab12cd34": "-----BEGIN KEY", ".cluster.json.7.tmp": ""})
    ownership.remove(ours)
    assert sorted(os.listdir(ours)) == ["thesis.txt", "tmp_results"]
    with pytest.raises(OwnershipError, match=r"holds thesis\.txt and 1 more"):
        ownership.claim(ours)


def test_a_draft_is_removed_whatever_it_holds(tmp_path):
    draft = ownership.draft_of(tmp_path / ("x" * 255), "1f")
    ownership.claim(draft)
    ownership.remove(fill(draft, {"anything": "x"}))
    assert os.listdir(tmp_path) == []


def test_only_the_link_to_a_moved_cluster_is_followed(tmp_path, ours):
    (ours / "logs").symlink_to(fill(tmp_path / "notes", {"thesis.txt": "x"}))
    with pytest.raises(OwnershipError):
        ownership.remove(ours / "logs/thesis.txt")
    (tmp_path / "link").symlink_to(ours)
    ownership.claim(tmp_path / "link")
    ownership.remove(tmp_path / "link")
    assert [path.name for path in tmp_path.rglob("*")] == ["notes", "thesis.txt"]


@pytest.mark.parametrize("step", range(13))
def test_an_interrupted_removal_can_be_repeated(tmp_path, monkeypatch, step):
    old = fill(tmp_path / "old", DISK | {"kubeconfig": "x"})
    calls = itertools.count()

    def interrupting(function):
        def call(*arguments, **keywords):
            if next(calls) == step:
                raise KeyboardInterrupt
            function(*arguments, **keywords)

        return call

    monkeypatch.setattr(os, "unlink", interrupting(os.unlink))
    monkeypatch.setattr(os, "rmdir", interrupting(os.rmdir))
    with pytest.raises(KeyboardInterrupt):
        ownership.remove(old)
    ownership.remove(old)
    assert not old.exists()


def test_a_very_deep_tree_is_removed(ours):
    subprocess.run(["mkdir", "-p", "machines/" + "a/" * 1100], cwd=ours, check=True)
    ownership.remove(ours)
    assert not ours.exists()


@pytest.mark.root
def test_a_full_disk_is_emptied_and_a_bind_mount_is_not_entered(tmp_path, ours):
    fill(tmp_path, {"notes/thesis.txt": "x"})
    script = """mkdir full && mount -t tmpfs -o nr_inodes=3 none full && mkdir full/old && touch full/old/up.lock &&
        mount --bind notes ours/machines/node01 && "$0" -c "$1"; ls full"""
    program = "from kubette.machines.host.ownership import *; remove(Path('full/old')); remove(Path('ours'))"
    command = ["unshare", "-m", "sh", "-c", script, sys.executable, program]
    done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, check=True)
    assert done.stdout == ""
    assert f"{ours}/machines/node01: it is a mount point" in done.stderr
    assert (tmp_path / "notes/thesis.txt").exists()
    assert (ours / ownership.MARK).exists()


@pytest.mark.parametrize("ways_missing", [0, 1, 2])
@pytest.mark.parametrize("make", [Path.touch, Path.mkdir])
def test_publishing_replaces_nothing(tmp_path, monkeypatch, ways_missing, make):
    def unsupported(*_):
        raise OSError(errno.EINVAL, "unsupported")

    ways = [(syscalls, "rename_without_replacing"), (os, "link")]
    for module, name in ways[:ways_missing]:
        monkeypatch.setattr(module, name, unsupported)
    make(tmp_path / "draft")
    make(tmp_path / "taken")
    with pytest.raises(OwnershipError, match="taken"):
        ownership.publish(tmp_path / "draft", tmp_path / "taken")
    ownership.publish(tmp_path / "draft", tmp_path / "free")
    assert sorted(os.listdir(tmp_path)) == ["free", "taken"]


@pytest.mark.parametrize(("mode", "populated", "stays"), [(0o755, 0, True), (0o1755, 1, True), (0o1755, 0, False)])
def test_only_our_own_unused_cgroups_are_leftovers(tmp_path, monkeypatch, mode, populated, stays):
    monkeypatch.setattr(cgroups, "hierarchy", lambda: tmp_path)
    monkeypatch.setattr(cgroups.cgroup_controllers, "hierarchies", list)
    group = fill(tmp_path / "kubette-a-99999999", {"cgroup.events": f"populated {populated}\n"})
    group.chmod(mode)
    (group / "node01").mkdir()
    cgroups.remove_leftovers("a")
    assert (group / "node01").exists() is stays
