"""When the device of a `local` volume is formatted, checked, grown and unmounted. It and its tools are fakes."""

import subprocess
from pathlib import Path

import pytest

from kubette.kernel import syscalls
from kubette.kubelet.volumes import file_systems, mounts
from kubette.kubelet.volumes.local import LocalVolumes
from kubette.kubelet.volumes.payloads import VolumeError
from kubette.kubelet.volumes.persistent import Claimed


class Disk:
    def __init__(self, directory):
        self.path = directory / "disk"
        self.path.write_text("0")
        self.held = Claimed({}, {"metadata": {"name": "pv"}, "spec": {"local": {"path": str(self.path)}}})
        self.volumes = LocalVolumes(str(directory))
        self.results = {"blkid": (2, "")}
        self.treatments = []
        self.mounted = set()

    def run(self, argv, **_):
        code, output = self.results.get(argv[0], (0, ""))
        if argv[0] == "mount" and code == 0:
            self.mounted.add(argv[-1])
        if argv[0] != "blkid":
            self.treatments.append(" ".join(word for word in argv if isinstance(word, str)))
        return subprocess.CompletedProcess(argv, code, output)


@pytest.fixture
def disk(tmp_path, monkeypatch):
    made = Disk(tmp_path)
    monkeypatch.setattr(subprocess, "run", made.run)
    monkeypatch.setattr(Path, "is_block_device", lambda path: path == made.path)
    monkeypatch.setattr(syscalls, "mount", lambda _, target, *args, **more: made.mounted.add(Path(target)))
    monkeypatch.setattr(syscalls, "umount", made.mounted.remove)
    monkeypatch.setattr(mounts, "is_mount_point", made.mounted.__contains__)
    return made


@pytest.mark.parametrize(
    ("blkid", "is_read_only", "treatments"),
    [
        ((2, ""), False, ["mkfs.ext4 -F -m0", "mount -t ext4 -o defaults"]),
        ((0, "TYPE=ext4"), False, ["fsck -a", "mount -t ext4 -o defaults"]),
        ((0, "PTTYPE=gpt"), False, ["fsck -a", "mount -t ext4 -o defaults"]),
        ((0, "TYPE=ext4"), True, ["mount -t ext4 -o ro,defaults"]),
    ],
)
def test_only_an_empty_device_is_formatted_and_its_last_pod_unmounts_it(disk, blkid, is_read_only, treatments):
    disk.results["blkid"] = blkid
    first, second = (disk.volumes.mount(uid, disk.held, is_read_only=is_read_only) for uid in "ab")
    assert disk.treatments == treatments
    [shared] = disk.mounted - {first, second}
    disk.volumes.release("a")
    assert disk.mounted == {shared, second}
    disk.volumes.release("b")
    assert disk.mounted == set()


def test_a_doubtful_device_is_not_mounted(disk, tmp_path):
    for content, results, is_read_only, words in [
        ("0", {}, True, "cannot mount unformatted disk"),
        ("", {}, False, "its size is zero"),
        ("0", {"blkid": (4, "broken")}, False, "failed to get disk format"),
        ("0", {"mkfs.ext4": (1, "full")}, False, "exit status 1, output: full"),
        ("0", {"blkid": (0, "TYPE=ext4"), "fsck": (4, "")}, False, "could not correct them"),
    ]:
        disk.path.write_text(content)
        disk.results = {"blkid": (2, "")} | results
        with pytest.raises(VolumeError, match=words):
            disk.volumes.mount("a", disk.held, is_read_only=is_read_only)
        assert [*disk.mounted, *tmp_path.rglob("pv")] == []


def test_each_file_system_grows_with_its_own_tool(disk):
    for kind in ("ext4", "xfs", "btrfs"):
        disk.results["blkid"] = (0, f"TYPE={kind}")
        disk.volumes.grow(disk.held)
    assert disk.treatments == ["resize2fs", "xfs_growfs -d", "btrfs filesystem resize max"]
    disk.results["blkid"] = (0, "TYPE=vfat")
    with pytest.raises(file_systems.ToolError, match="resize of format vfat is not supported"):
        disk.volumes.grow(disk.held)


def test_a_raw_device_is_only_linked_and_the_link_follows_it(disk):
    disk.held.volume["spec"]["volumeMode"] = "Block"
    disk.volumes.map_device("a", disk.held)
    moved = disk.path.rename(disk.path.with_name("moved"))
    with pytest.raises(VolumeError, match="no such file"):
        disk.volumes.map_device("a", disk.held)
    disk.path.symlink_to(moved)
    disk.volumes.grow(disk.held)
    assert disk.volumes.map_device("a", disk.held).resolve() == moved
    assert disk.treatments == []
