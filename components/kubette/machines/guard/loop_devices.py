"""Keeps a machine away from the loop devices that the host or another machine has attached.

All machines share the kernel's loop devices. A device is *foreign* to a machine while somebody else has attached it.
Its node then gets a number that no device has, so that `mkfs`, `dd` and `losetup -D` cannot open it.

The kernel does not note who has attached a device. So the guard writes a *claim* when the machine attaches one. The
claim names the backing file's inode, and outlasts a reboot as the device does.
"""

import contextlib
import fcntl
import os
import stat
import struct
from collections.abc import Iterator
from pathlib import Path

from kubette.kernel import mount_table
from kubette.machines import layout
from kubette.machines.isolation import processes
from kubette.stdx.clock import SYSTEM_CLOCK

COUNT = 64
DISK_GROUP = 6
_MAJOR = 7
_NO_DEVICE = os.makedev(0, 1)
_ATTACH_S_MAX = 5.0  # A younger claim may belong to a call that the kernel has not finished yet.
_GET_STATUS = 0x4C05
_STATUS_BYTES = 232  # struct loop_info64, which begins with the backing file's device and inode


def directory(cluster_dir: layout.Layout) -> Path:
    """Return the directory of the guards' sockets and claims. A fork does not copy it, so it gets no devices."""
    return cluster_dir.root / "guard"


class LoopDevices:
    """The loop devices as one machine may use them. `init_pid` is 0 until the machine has its PID 1."""

    def __init__(self, cluster_dir: layout.Layout, machine: str, init_pid: int = 0) -> None:
        self._directory = directory(cluster_dir)
        self._machine = machine
        self._init_pid = init_pid

    def make_nodes(self, dev: Path) -> None:
        """Fill a new /dev. The kernel adds devices on demand, but it creates their nodes only on the host."""
        os.mknod(dev / "loop-control", stat.S_IFCHR | 0o600, os.makedev(10, 237))
        self._drop_old_claims()
        for name, number in self._node_numbers(dev).items():
            _make_node(dev / name, number)

    def update_nodes(self) -> None:
        """Bring the nodes of the machine and of its privileged containers up to date."""
        with self._locked():
            self._drop_old_claims()
            numbers = self._node_numbers(self._dev)
            for dev in self._directories_with_nodes():
                with contextlib.suppress(OSError):  # The container has ended, or its /dev is read-only.
                    _renumber(dev, numbers)

    def name_of(self, node: str) -> str:
        """Return the name of the loop device behind a path, or an empty string if it is none."""
        status = os.stat(node)
        if not stat.S_ISBLK(status.st_mode):
            return ""
        found = Path(f"/sys/dev/block/{os.major(status.st_rdev)}:{os.minor(status.st_rdev)}").resolve()
        # A partition's directory lies in that of its device.
        return next((name for name in found.parts if name.startswith("loop")), "")

    def claim(self, name: str, backing_file: str) -> None:
        """Note that the machine is about to attach a device. If the device is in use, the kernel will refuse that."""
        status = os.stat(backing_file)
        with self._locked():
            if name not in _attached():
                self._claim(name).write_text(f"{status.st_dev} {status.st_ino}")

    def is_foreign(self, name: str) -> bool:
        return name in _attached() and not self._is_own(name, self._dev)

    @property
    def _dev(self) -> Path:
        return Path(f"/proc/{self._init_pid}/root/dev")

    def _claim(self, name: str) -> Path:
        return self._directory / f"{self._machine}.{name}"

    @contextlib.contextmanager
    def _locked(self) -> Iterator[None]:
        """Let updates take turns. Otherwise a slow one could write an older state last."""
        fd = os.open(self._directory, os.O_RDONLY | os.O_DIRECTORY)
        try:
            fcntl.flock(fd, fcntl.LOCK_EX)
            yield
        finally:
            os.close(fd)

    def _drop_old_claims(self) -> None:
        """Forget the devices that are free again, because the host's next file may reuse a claimed inode."""
        attached = _attached()
        for claim in self._directory.glob(f"{self._machine}.loop[0-9]*"):
            with contextlib.suppress(OSError):  # The disk may have become read-only.
                age_s = SYSTEM_CLOCK.host_wall() - claim.stat().st_mtime
                if claim.suffix.lstrip(".") not in attached and age_s > _ATTACH_S_MAX:
                    claim.unlink()

    def _node_numbers(self, dev: Path) -> dict[str, int]:
        numbers = {f"loop{index}": number for index, number in enumerate(_device_numbers())}
        for name in _attached():
            if name in numbers and not self._is_own(name, dev):
                numbers[name] = _NO_DEVICE
        return numbers

    def _is_own(self, name: str, dev: Path) -> bool:
        try:
            claimed = self._claim(name).read_text()
        except OSError:
            return False
        try:
            return _backing_file(name, dev) == claimed
        except OSError:
            return not Path("/sys/block", name, "loop").exists()  # It has been detached meanwhile.

    def _directories_with_nodes(self) -> Iterator[Path]:
        # A process that has not yet changed its root still sees the host's /dev.
        seen = {mount.device for mount in mount_table.read()}
        for pid in processes.of_machine(self._init_pid):
            try:
                fd = os.open(f"/proc/{pid}/root/dev", os.O_PATH | os.O_DIRECTORY | os.O_NOFOLLOW)
            except OSError:
                continue
            dev = Path(f"/proc/self/fd/{fd}")
            number = os.fstat(fd).st_dev
            device = f"{os.major(number)}:{os.minor(number)}"
            if device not in seen and os.path.exists(dev / "loop-control"):
                seen.add(device)
                yield dev
            os.close(fd)


def _device_numbers() -> list[int]:
    partitions = Path("/sys/module/loop/parameters/max_part")
    minors_each = 1 + int(partitions.read_text()) if partitions.exists() else 1
    return [os.makedev(_MAJOR, index * minors_each) for index in range(COUNT)]


def _attached() -> set[str]:
    """Return the names of the attached devices."""
    return {name for name in os.listdir("/sys/block") if os.path.exists(f"/sys/block/{name}/loop/backing_file")}


def _backing_file(name: str, dev: Path) -> str:
    """Return the device and inode of a backing file. This makes a node in `dev`, because the host may have none."""
    major, minor = Path("/sys/block", name, "dev").read_text().split(":")
    node = dev / f".{name}.{os.getpid()}"
    os.mknod(node, stat.S_IFBLK | 0o600, os.makedev(int(major), int(minor)))
    try:
        with node.open("rb", buffering=0) as opened:
            status = fcntl.ioctl(opened, _GET_STATUS, bytes(_STATUS_BYTES))
    finally:
        node.unlink()
    device, inode = struct.unpack_from("QQ", status)
    return f"{device} {inode}"


def _make_node(node: Path, number: int) -> None:
    os.mknod(node, stat.S_IFBLK, number)
    os.chown(node, 0, DISK_GROUP)
    node.chmod(0o660)


def _renumber(dev: Path, numbers: dict[str, int]) -> None:
    for name in numbers.keys() & os.listdir(dev):
        status = os.lstat(dev / name)
        if stat.S_ISBLK(status.st_mode) and status.st_rdev != numbers[name]:
            # The name must never be missing, or `dd` would create a plain file.
            new = dev / f".{name}.{os.getpid()}"
            _make_node(new, numbers[name])
            new.rename(dev / name)
