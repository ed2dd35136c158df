"""Deletes a tree in which pods may have left anything. Only `ownership` calls this, after it has checked the path.

Unlike `shutil.rmtree`, it stops at mount points, and needs only a few descriptors and no recursion at any depth.
"""

import contextlib
import errno
import os
import pickle
import stat
from dataclasses import dataclass
from pathlib import Path

from kubette.machines.errors import ClusterError, OwnershipError
from kubette.stdx import forking

_DIRECTORY = os.O_PATH | os.O_DIRECTORY | os.O_NOFOLLOW


def delete(path: Path) -> None:
    try:
        _Walk(path).run()
    except PermissionError as error:
        if os.geteuid() == 0:
            raise
        _delete_in_user_namespace(path, error)


@dataclass(frozen=True, slots=True)
class _Level:
    """A directory and its remaining entries. The last of them is being deleted."""

    status: os.stat_result
    names: list[str]


class _Walk:
    def __init__(self, path: Path) -> None:
        self._parent = path.parent
        self._fd = os.open(path.parent, _DIRECTORY)
        self._levels = [_Level(os.fstat(self._fd), [path.name])]

    def run(self) -> None:
        try:
            while self._levels[0].names:
                if self._levels[-1].names:
                    self._delete_next()
                else:
                    self._leave()
        except OSError as error:
            if error.errno == errno.EBUSY:
                raise OwnershipError(f"cannot remove {self._path()}: it is a mount point; unmount it first") from None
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
        """The kernel reports EBUSY before it looks inside. That finds bind mounts too, which device numbers do not."""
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
            raise OwnershipError(f"cannot remove {self._path()}: it was moved meanwhile")
        with contextlib.suppress(FileNotFoundError):
            os.rmdir(level.names[-1], dir_fd=self._fd)
        level.names.pop()

    def _move_to(self, name: str) -> os.stat_result:
        previous = self._fd
        self._fd = os.open(name, _DIRECTORY, dir_fd=previous)
        os.close(previous)
        return os.fstat(self._fd)


def _delete_in_user_namespace(path: Path, denial: PermissionError) -> None:
    """Pods may have left files of subordinate users, which only root of a user namespace can remove."""
    import signal

    from kubette.machines import namespaces

    reading, writing = os.pipe()
    child = forking.fork()
    if child == 0:
        try:
            outcome: Exception | None = None
            with contextlib.suppress(OSError):  # Without a namespace, the walk reports the file that is in the way.
                namespaces.enter_user_namespace()
            namespaces.die_with_parent(signal.SIGKILL)
            try:
                _Walk(path).run()
            except (OSError, ClusterError) as error:
                outcome = error
            os.write(writing, pickle.dumps(outcome))
        finally:
            os._exit(0)
    os.close(writing)
    try:
        with open(reading, "rb") as pipe:
            report = pipe.read()
    finally:
        os.kill(child, signal.SIGKILL)  # After Ctrl-C, it must not go on without the caller's lock.
        os.waitpid(child, 0)
    if not report:
        raise ClusterError(f"cannot remove {path}: the process that removed it was killed") from denial
    if failure := pickle.loads(report):
        raise failure
