"""Gives the user the files that a command has written.

Docker on Linux shows the user's directories as they are, so the container's root would own those files. Docker Desktop
and a rootless engine map root to the user. There the home directory seems to be root's, and nothing is to be done.
"""

import contextlib
import os
import stat
from collections.abc import Iterable, Iterator
from pathlib import Path

_ROOT = 0


class Outputs:
    """Remembers the paths that a command may write, before it starts."""

    def __init__(self, names: Iterable[str], home: str, started_at_ns: int) -> None:
        self._owner = os.stat(home if os.path.exists(home) else "/")
        self._started_at_ns = started_at_ns
        self._paths = {_first_missing(Path(os.path.realpath(name))) for name in names}
        # What root had before is not ours to give away, whoever changes it meanwhile.
        self._paths -= {path for path in self._paths if os.path.exists(path) and path.stat().st_uid == _ROOT}
        self._projects: dict[Path, set[Path]] = {}

    def include_project(self, directory: Path) -> None:
        """Also hand over what appears below a directory of the user's. A test may write anywhere in its project."""
        if self._owner.st_uid == _ROOT:
            return
        if directory.stat().st_uid == self._owner.st_uid:
            self._projects[directory] = set(_of_root(directory))
        # pytest keeps its cache beside its configuration, which may be further up.
        for parent in (directory, *directory.parents):
            cache = parent / ".pytest_cache"
            if not cache.exists():
                self._paths.add(cache)
            elif cache.stat().st_uid == self._owner.st_uid:
                self._projects[cache] = set(_of_root(cache))

    def hand_over(self) -> None:
        if self._owner.st_uid == _ROOT:
            return
        pending = list(self._paths)
        for directory, before in self._projects.items():
            pending += set(_of_root(directory)) - before
        while pending:
            path = pending.pop()
            with contextlib.suppress(OSError):  # Most of the names are not paths at all.
                status = path.lstat()
                if status.st_ctime_ns < self._started_at_ns:
                    continue
                if status.st_uid == _ROOT:
                    os.chown(path, self._owner.st_uid, self._owner.st_gid, follow_symlinks=False)
                if stat.S_ISDIR(status.st_mode):
                    pending += path.iterdir()


def _of_root(directory: Path) -> Iterator[Path]:
    """Yield root's files and directories below a directory, without looking into root's directories."""
    for parent, directories, files in os.walk(directory):
        for name in (*directories, *files):
            path = Path(parent, name)
            with contextlib.suppress(OSError):  # It has just been deleted.
                if path.lstat().st_uid == _ROOT:
                    yield path
                    if name in directories:
                        directories.remove(name)


def _first_missing(path: Path) -> Path:
    """Return the path or its topmost missing parent. A command may create the parents too, such as ~/.kube."""
    while not os.path.exists(path.parent):
        path = path.parent
    return path
