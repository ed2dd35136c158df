"""A small ext4 on a loop device, whose power can be cut. It needs root."""

import contextlib
import fcntl
import os
import struct
import subprocess
from pathlib import Path

from kubette.kernel import syscalls

_SHUT_DOWN = 0x8004587D  # EXT4_IOC_SHUTDOWN
_WITHOUT_FLUSH = 2
_FLUSHES_AT = 15  # in /sys/block/DEVICE/stat
# By default, a commit does not wait for the data of a renamed file, so the result would depend on timing.
_REPEATABLE = "commit=600,dioread_lock"
_MS_NOATIME = 1024  # A new time of access would make an fsync commit.


class Disk:
    """The file system is mounted at `folder`, and its image lies beside that."""

    def __init__(self, folder: Path, size="32M", options=_REPEATABLE):
        self.folder = folder
        self._options = options
        self._image = folder.with_suffix(".img")
        folder.mkdir(exist_ok=True)
        features = ["-b", "4096", "-O", "^fast_commit", "-E", "lazy_itable_init=0"]
        subprocess.run(["mkfs.ext4", "-q", *features, self._image, size], check=True, stdout=subprocess.DEVNULL)
        self._attach()
        (folder / "lost+found").rmdir()

    def _attach(self):
        self._device = subprocess.check_output(["losetup", "--find", "--show", self._image], text=True).strip()
        # The kernel detaches the device when its last user has gone, even if this process is killed.
        self._held = os.open(self._device, os.O_RDONLY)
        self._mount()
        subprocess.run(["losetup", "--detach", self._device], check=True)

    def _mount(self):
        syscalls.mount(self._device, self.folder, "ext4", _MS_NOATIME, self._options)

    def close(self):
        syscalls.umount(self.folder)
        os.close(self._held)

    def flushes(self):
        """Return how often the file system has emptied the disk's cache."""
        return int(Path(f"/sys/block/{Path(self._device).name}/stat").read_text().split()[_FLUSHES_AT])

    def commit(self):
        with self._root() as fd:
            os.fsync(fd)

    def sync(self):
        with self._root() as fd:
            syscalls.syncfs(fd)

    def cut_power(self):
        with self._root() as fd:
            # On any other directory, this would shut down a file system of the computer.
            assert os.fstat(fd).st_dev == os.fstat(self._held).st_rdev
            fcntl.ioctl(fd, _SHUT_DOWN, struct.pack("I", _WITHOUT_FLUSH))

    def recover(self):
        """Mount the file system again after a cut. Nobody may be using it."""
        syscalls.umount(self.folder, 0)
        self._mount()

    def recover_from_copy(self):
        """Do what `recover` does, although other mount namespaces may still hold the file system."""
        self.close()
        copy = self._image.with_suffix(".copy")
        subprocess.run(["cp", "--sparse=always", self._image, copy], check=True)
        copy.replace(self._image)
        self._attach()

    @contextlib.contextmanager
    def _root(self):
        fd = os.open(self.folder, os.O_RDONLY)
        try:
            yield fd
        finally:
            os.close(fd)
