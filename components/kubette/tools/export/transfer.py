"""Shows the progress of a large copy, and stops it before it fills a disk."""

import contextlib
import os
import shutil
from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import BinaryIO

from kubette.cluster.errors import CommandError
from kubette.cluster.progress import Progress

# The running cluster may share the disk, and its etcd and databases would end if that were full even for a moment.
# etcd reserves 64 MB for each new file of its log.
SPARE_BYTES = 200 * 10**6
_CHECK_PERIOD_BYTES = 4 << 20


class Transfer:
    """Counts the bytes that are written into `directory`. `bytes_expected` is an estimate, or 0 if there is none."""

    def __init__(self, progress: Progress, directory: Path, bytes_expected: int) -> None:
        self._progress = progress
        self._directory = directory
        self._bytes_expected = bytes_expected
        self._bytes_done = 0
        self._bytes_checked = 0
        self._is_shown = True

    def count(self, size: int) -> None:
        self._bytes_done += size
        if self._bytes_done - self._bytes_checked < _CHECK_PERIOD_BYTES:
            return
        self._bytes_checked = self._bytes_done
        check_room(self._directory, 0)
        if self._is_shown:
            of_all = f" of {_size(max(self._bytes_expected, self._bytes_done))}" if self._bytes_expected else ""
            self._progress.advance(_size(self._bytes_done) + of_all)

    def hide(self) -> None:
        """Stop showing the progress. Printing can block, for example on a pager."""
        self._is_shown = False

    def write(self, file: BinaryIO, pieces: Iterable[bytes]) -> None:
        for piece in pieces:
            file.write(piece)
            self.count(len(piece))


def check_room(directory: Path, bytes_needed: int) -> None:
    free = shutil.disk_usage(directory).free
    if free < bytes_needed + SPARE_BYTES:
        disk = next(path for path in (directory, *directory.parents) if path.is_mount())
        needs = f"needs {_size(bytes_needed)} and " if bytes_needed else ""
        raise CommandError(
            f"the disk at {disk} is too full: it has {_size(free)} free, and the export {needs}"
            f"leaves {_size(SPARE_BYTES)} to spare; free some space there"
        )


@contextlib.contextmanager
def new_archive(path: Path) -> Iterator[BinaryIO]:
    """Yield a new file that only its owner can read, and sync it in the end."""
    path.parent.mkdir(exist_ok=True)
    path.touch(mode=0o600, exist_ok=False)
    with path.open("wb") as file:
        yield file
        file.flush()
        os.fsync(file.fileno())


def _size(count: int) -> str:
    return f"{count / 10**6:,.0f} MB"
