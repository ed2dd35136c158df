"""A run is one pytest process that uses clusters, one `kubette temporary`, or one fork that the explorer uses.

It has a directory in `$KUBETTE_HOME/.pytest/runs/`, locked while it or its daemon lives, and its clusters bear its
name.
"""

import contextlib
import fcntl
import os
import re
import secrets
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

from kubette.machines import layout
from kubette.machines.disk import own_python

FOLDER = ".pytest"  # no cluster can have this name
# The prefixes of the clusters' names.
PYTEST = "pytest"
EXPLORER = "tmp"


@dataclass(frozen=True, slots=True)
class Run:
    folder: Path

    @property
    def home(self) -> Path:
        return self.folder.parents[2]

    @property
    def log(self) -> Path:
        """The log file of the run's daemon."""
        return self.folder / "keeper.log"

    @property
    def python_dir(self) -> Path:
        """The daemon's virtual environment, if it needs one (`machines/disk/own_python.py`)."""
        return self.folder / "python"

    def cluster_dir(self, number: int, prefix: str = PYTEST) -> layout.Layout:
        return layout.Layout(self.home / f"{prefix}-{self.folder.name}-{number}")

    def cluster_dirs(self) -> list[layout.Layout]:
        roots = sorted(self.home.glob(f"*-{self.folder.name}-*"))
        # A user may have forked a test's cluster under a longer name, in order to keep it.
        name = re.compile(rf"({PYTEST}|{EXPLORER})-{re.escape(self.folder.name)}-\d+")
        return [layout.Layout(root) for root in roots if name.fullmatch(root.name)]

    def is_ours(self) -> bool:
        """Return whether the directory has a run's name, and holds nothing but the daemon's files."""
        has_name = re.fullmatch("[0-9a-f]{8}", self.folder.name) is not None
        if not has_name or self.folder.is_symlink():
            return False
        own = {self.log, self.python_dir} if own_python.is_written(self.python_dir) else {self.log}
        return set(self.folder.iterdir()) <= own

    def remove(self) -> None:
        """Remove the run's directory, unless the user has put something there."""
        if self.is_ours():
            own_python.remove(self.python_dir)
            self.log.unlink(missing_ok=True)
            self.folder.rmdir()


def lock(folder: Path, wait: bool = True) -> int:
    """Lock a directory, and return the descriptor. Raises BlockingIOError instead of waiting."""
    fd = os.open(folder, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)
    try:
        fcntl.flock(fd, fcntl.LOCK_EX | (0 if wait else fcntl.LOCK_NB))
    except BaseException:
        os.close(fd)
        raise
    return fd


@contextlib.contextmanager
def locked(folder: Path) -> Iterator[None]:
    """Lock a directory, and create it if necessary."""
    folder.mkdir(mode=0o700, parents=True, exist_ok=True)
    fd = lock(folder)
    try:
        yield
    finally:
        fcntl.flock(fd, fcntl.LOCK_UN)  # children that were forked meanwhile share it
        os.close(fd)


def begin(home: Path) -> tuple[Run, int]:
    """Return a new run, and its lock."""
    with locked(home / FOLDER / "runs"):
        run = Run(home / FOLDER / "runs" / secrets.token_hex(4))
        run.folder.mkdir()
        return run, lock(run.folder)


def abandoned(home: Path) -> list[tuple[Run, int]]:
    """Return the runs whose daemon has died, each with its lock, which the caller now holds."""
    found = []
    with locked(home / FOLDER / "runs"):
        for folder in (home / FOLDER / "runs").iterdir():
            with contextlib.suppress(OSError):
                if Run(folder).is_ours():
                    found.append((Run(folder), lock(folder, wait=False)))
    return found
