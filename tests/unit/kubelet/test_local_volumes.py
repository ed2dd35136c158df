"""Which disks the kubelet may format, and when it is the node's turn to expand a volume."""

import subprocess
from pathlib import Path
from typing import Any

import pytest

from kubette.kubelet.volumes import expansion, file_systems
from kubette.kubelet.volumes.local import LocalVolumes
from kubette.kubelet.volumes.payloads import VolumeError
from kubette.kubelet.volumes.persistent import Claimed

needs_tools = pytest.mark.needs("blkid", "mkfs.ext2")


def held(path: Path, **status: Any) -> Claimed:
    claim = {"metadata": {"name": "data"}, "status": {"capacity": {"storage": "1Gi"}, **status}}
    volume = {"metadata": {"name": "pv"}, "spec": {"capacity": {"storage": "3Gi"}, "local": {"path": str(path)}}}
    return Claimed(claim, volume)


@pytest.fixture
def disk(tmp_path: Path) -> Path:
    """The tools treat a file as they treat a device."""
    path = tmp_path / "disk"
    path.write_bytes(bytes(2 << 20))
    return path


@needs_tools
def test_only_a_disk_without_file_system_or_partitions_counts_as_empty(disk: Path) -> None:
    assert file_systems.type_on(disk) == ""
    linux_partition = bytes([0, 0, 2, 0, 0x83, 0, 0, 0, 1, 0, 0, 0, 0, 8, 0, 0])
    with disk.open("r+b") as opened:
        opened.write(bytes(446) + linux_partition + bytes(48) + b"\x55\xaa")
    assert file_systems.type_on(disk) == "unknown data, probably partitions"
    disk.write_bytes(bytes(2 << 20))
    subprocess.run(["mkfs.ext2", "-q", "-F", disk], check=True)
    assert file_systems.type_on(disk) == "ext2"


@needs_tools
def test_a_disk_that_cannot_be_formatted_says_why(disk: Path, tmp_path: Path) -> None:
    with pytest.raises(file_systems.ToolError, match="cannot mount unformatted disk"):
        file_systems.format_and_mount(disk, tmp_path, "ext4", ["ro"])
    with pytest.raises(file_systems.ToolError, match=r'"mkfs\.nothing": executable file not found'):
        file_systems.format_and_mount(disk, tmp_path, "nothing", [])
    disk.write_bytes(b"")
    with pytest.raises(file_systems.ToolError, match="its size is zero"):
        file_systems.format_and_mount(disk, tmp_path, "ext4", [])


def test_a_plain_file_is_no_local_volume(disk: Path, tmp_path: Path) -> None:
    volumes = LocalVolumes(str(tmp_path))
    with pytest.raises(VolumeError, match="only directory and block device are supported"):
        volumes.mount("uid", held(disk), is_read_only=False)
    with pytest.raises(VolumeError, match="is not a block device"):
        volumes.map_device("uid", held(disk))


@pytest.mark.parametrize(
    ("state", "size"),
    [
        ("NodeResizePending", "2Gi"),
        ("NodeResizeInProgress", "2Gi"),
        ("ControllerResizeInProgress", ""),
        ("NodeResizeInfeasible", ""),
    ],
)
def test_a_resizer_says_when_the_node_expands_and_how_far(state: str, size: str) -> None:
    claimed = held(Path("/data"), allocatedResources={"storage": "2Gi"}, allocatedResourceStatuses={"storage": state})
    assert expansion.compute_size(claimed) == size


def test_without_a_resizer_the_claim_follows_its_volume() -> None:
    assert expansion.compute_size(held(Path("/data"))) == "3Gi"
    assert expansion.compute_size(held(Path("/data"), capacity={"storage": "3Gi"})) == ""
