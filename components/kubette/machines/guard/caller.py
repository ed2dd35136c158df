"""Looks from the host at a thread that waits in a guarded call. Everything here may raise OSError."""

import os
import re
import struct
from pathlib import Path

from kubette.kernel import descriptors, mount_table
from kubette.kernel.mount_entries import Entry

AT_FDCWD = -100
_PATH_BYTES_MAX = 4096
# runc names its mounts by such paths, and they mean something only to the caller itself.
_OWN_PROC = re.compile(r"/proc/(?:self(?:/task/\d+)?|thread-self)(/.*)")


class Caller:
    """A thread of a machine, by the ID that it has on the host."""

    def __init__(self, thread: int) -> None:
        self._directory = f"/proc/{thread}"

    def text(self, address: int) -> str:
        """Read a C string. A null pointer gives an empty one."""
        if not address:
            return ""
        return os.fsdecode(self._read(address, _PATH_BYTES_MAX).partition(b"\0")[0])

    def integer(self, address: int) -> int:
        """Read a C int."""
        return int(struct.unpack("i", self._read(address, 4))[0])

    def mounts(self) -> list[Entry]:
        return mount_table.read(self._directory)

    def file(self, fd: int) -> str:
        """Return a path that leads to the file of one of the caller's descriptors."""
        return f"{self._directory}/cwd" if fd == AT_FDCWD else f"{self._directory}/fd/{fd}"

    def mount_namespace(self) -> str:
        return f"{self._directory}/ns/mnt"

    def open(self, path: str, directory_fd: int = AT_FDCWD) -> int:
        """Resolve a path as the caller would, and return a descriptor for it. Only a forked child may call this."""
        if own := _OWN_PROC.fullmatch(path):
            return os.open(self._directory + own[1], os.O_PATH)
        start = os.open(self.file(directory_fd), os.O_PATH)
        if not path:
            return start
        host_root = os.open("/", os.O_PATH)
        os.chroot(f"{self._directory}/root")
        try:
            return os.open(path, os.O_PATH, dir_fd=start)
        finally:
            os.fchdir(host_root)
            os.chroot(".")
            os.close(host_root)
            os.close(start)

    def mount_of(self, path: str, directory_fd: int = AT_FDCWD) -> Entry | None:
        """Return the mount on which a path lies, unless that mount is outside of the caller's root."""
        # A file's own device number would not do, because btrfs and overlays report others than their mounts have.
        fd = self.open(path, directory_fd)
        number = _field(f"/proc/self/fdinfo/{fd}", "mnt_id")
        os.close(fd)  # It would keep the mount busy.
        return next((mount for mount in self.mounts() if mount.number == number), None)

    def tell(self, line: str) -> None:
        """Write a line to the caller's standard error."""
        process = descriptors.pidfd_open(_field(f"{self._directory}/status", "Tgid"))
        os.write(descriptors.copy_from(process, 2), os.fsencode(f"{line}\n"))

    def _read(self, address: int, size: int) -> bytes:
        with open(f"{self._directory}/mem", "rb", buffering=0) as memory:
            return os.pread(memory.fileno(), size, address)


def _field(path: str, name: str) -> int:
    """Return a number from a file in /proc that has lines of names and values."""
    after = Path(path).read_bytes().partition(f"\n{name}:".encode())[2]
    return int(after.split()[0])
