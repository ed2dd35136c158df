"""Measures the disk usage of a volume (volume/metrics_du.go, metrics_statfs.go)."""

import os
import stat
from pathlib import Path

from kubette.kubelet.volumes.stats import Usage


def of_folder(path: Path) -> Usage:
    """Measure a directory file by file, including the directory itself. Hard links to one file count once.

    Raises OSError if the directory does not exist.
    """
    root = path.lstat()
    used = root.st_blocks * 512
    inodes = {(root.st_dev, root.st_ino)}
    folders = [path]
    while folders:
        try:
            entries = list(os.scandir(folders.pop()))
        except OSError:
            continue  # It was removed meanwhile.
        for entry in entries:
            try:
                found = entry.stat(follow_symlinks=False)
            except OSError:
                continue
            if found.st_dev != root.st_dev or (found.st_dev, found.st_ino) in inodes:
                continue
            inodes.add((found.st_dev, found.st_ino))
            used += found.st_blocks * 512
            if stat.S_ISDIR(found.st_mode):
                folders.append(Path(entry.path))
    return _on_disk(path, used, len(inodes))


def of_file_system(path: Path) -> Usage:
    """Return the usage of a volume that has a file system entirely or almost entirely to itself."""
    return _on_disk(path, None, None)


def _on_disk(path: Path, used: int | None, inodes_used: int | None) -> Usage:
    disk = os.statvfs(path)
    return Usage(
        (disk.f_blocks - disk.f_bfree) * disk.f_frsize if used is None else used,
        disk.f_files - disk.f_ffree if inodes_used is None else inodes_used,
        disk.f_blocks * disk.f_frsize,
        disk.f_bavail * disk.f_frsize,
        disk.f_files,
        disk.f_ffree,
    )
