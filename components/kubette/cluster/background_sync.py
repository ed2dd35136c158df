"""Writes a file system's cache to the disk while a cluster starts, so that nobody has to wait for that."""

import os
from pathlib import Path

from kubette.stdx import files, forking


class BackgroundSync:
    """Begins to sync the file system of `path`. It uses a process, because a boot must keep to one thread."""

    def __init__(self, path: Path) -> None:
        def sync() -> int:
            forking.reset(set())
            try:
                files.sync_file_system(path)
            except OSError as error:
                return error.errno or 1
            return 0

        self._path = path
        self._pid = forking.start(sync)

    def wait(self) -> None:
        """Wait until the data is on the disk. Raises OSError."""
        pid = self._pid
        self._pid = 0
        if pid and (code := forking.wait(pid)):
            raise OSError(code, os.strerror(code), str(self._path))
