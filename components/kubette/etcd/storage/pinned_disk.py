"""A disk whose paths keep leading to the directories that were there at the start.

People move a data directory away, or delete it, and restore a backup in its place while the old member still runs. So
a member opens `member/snap` and its log's directory once, and names every file relative to those descriptors. It has
no way to reach the restored directories, whatever it writes, renames or deletes, and whenever they appear.
"""

import os
from pathlib import Path
from typing import Self

from kubette.etcd.storage.disk import SystemDisk


class PinnedDisk(SystemDisk):
    """The machine's files, with some directories held open while the block runs."""

    def __init__(self) -> None:
        self._pinned: dict[Path, int] = {}

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        for directory, fd in self._pinned.items():
            self._pinned[directory] = -1  # A thread that is still at work must fail, and not fall back to the path.
            os.close(fd)

    def pin(self, directory: Path) -> None:
        """From now on, let this path mean the directory that it means now. Raises OSError."""
        if directory not in self._pinned:
            self._pinned[directory] = self.open(directory, os.O_RDONLY | os.O_DIRECTORY)

    def _locate(self, path: Path) -> tuple[int | None, Path]:
        for directory in (path, path.parent):
            if directory in self._pinned:
                return self._pinned[directory], path.relative_to(directory)
        for directory, fd in self._pinned.items():
            if directory.parent == path:
                return fd, Path("..")
        return None, path
