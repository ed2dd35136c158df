"""Removes a tree in which a pod or a service may have left anything.

Unlike `shutil.rmtree`, it stops at mount points, and needs only a few descriptors and no recursion at any depth.
It opens up directories that have no permissions, but changes nothing outside the tree.
"""

import contextlib
import errno
import os
import stat
from dataclasses import dataclass
from pathlib import Path

_DIRECTORY = os.O_PATH | os.O_DIRECTORY | os.O_NOFOLLOW


def remove(path: Path) -> None:
    """Remove the path if it exists. Raises an OSError that names the entry in the way, with EBUSY for a mount point."""
    if path.parent.exists():
        _Walk(path).run()


@dataclass(frozen=True, slots=True)
class _Level:
    """A directory and its remaining entries. The last of them is being deleted."""

    status: os.stat_result
    names: list[str]


class _Walk:
    def __init__(self, path: Path) -> None:
        self._parent = path.parent
        self._fd = os.open(path.parent, os.O_PATH | os.O_DIRECTORY)
        self._levels = [_Level(os.fstat(self._fd), [path.name])]

    def run(self) -> None:
        try:
            while self._levels[0].names:
                if self._levels[-1].names:
                    self._delete_next()
                else:
                    self._leave()
        except OSError as error:
            raise OSError(error.errno, error.strerror, str(self._path())) from None
        finally:
            os.close(self._fd)

    def _path(self) -> Path:
        return self._parent.joinpath(*(level.names[-1] for level in self._levels if level.names))

    def _delete_next(self) -> None:
        names = self._levels[-1].names
        with contextlib.suppress(FileNotFoundError):
            try:
                os.unlink(names[-1], dir_fd=self._fd)
            except IsADirectoryError:
                if not self._maybe_remove_directory(names[-1]):
                    self._enter(names[-1])
                    return
        names.pop()

    def _maybe_remove_directory(self, name: str) -> bool:
        """Remove an empty directory. EBUSY comes first, and reveals even bind mounts, which device numbers do not."""
        try:
            os.rmdir(name, dir_fd=self._fd)
        except OSError as error:
            if error.errno not in (errno.ENOTEMPTY, errno.EEXIST):
                raise
            return False
        return True

    def _enter(self, name: str) -> None:
        status = self._move_to(name)
        opened = f"/proc/self/fd/{self._fd}"
        level = _Level(status, [])
        self._levels.append(level)
        if status.st_mode & stat.S_IRWXU != stat.S_IRWXU:
            os.chmod(opened, stat.S_IRWXU)
        level.names.extend(os.listdir(opened))

    def _leave(self) -> None:
        self._levels.pop()
        level = self._levels[-1]
        if not os.path.samestat(self._move_to(".."), level.status):
            raise OSError(errno.ESTALE, "it was moved meanwhile")
        with contextlib.suppress(FileNotFoundError):
            os.rmdir(level.names[-1], dir_fd=self._fd)
        level.names.pop()

    def _move_to(self, name: str) -> os.stat_result:
        previous = self._fd
        self._fd = os.open(name, _DIRECTORY, dir_fd=previous)
        os.close(previous)
        return os.fstat(self._fd)
