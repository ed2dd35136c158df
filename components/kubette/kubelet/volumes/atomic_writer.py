"""Writes a volume's files so that a reader sees all old ones or all new ones (volume/util's AtomicWriter).

The files live in a directory named by the time, `..data` is a symbolic link to it, and each visible name is a link
through `..data`: replacing that one link replaces all files at once.
"""

import os
import shutil
import time
from collections.abc import Mapping
from pathlib import Path

from kubette.kubelet.volumes import ownership
from kubette.kubelet.volumes.file import File
from kubette.stdx import id_maps

DATA = "..data"
NEW_DATA = "..data_tmp"
PATH_BYTES_MAX = 4096


def write(directory: Path, payload: Mapping[str, File], group: int | None = None) -> bool:
    """Make the directory show exactly `payload` (relative paths); returns whether anything changed.

    Raises OSError, ValueError.
    """
    for path in payload:
        if not path or path.startswith(("/", "..")) or ".." in path.split("/") or len(path) > PATH_BYTES_MAX:
            raise ValueError(f"invalid path {path!r}: must not be absolute, contain or begin with '..'")
    payload = {path: _as_stored(file, group) for path, file in payload.items()}
    directory.mkdir(parents=True, exist_ok=True)
    link = directory / DATA
    old = os.readlink(link) if link.is_symlink() else ""
    if old and _read(directory / old) == dict(payload):
        _finish(directory, payload, old)  # The kubelet may have been killed right after it had replaced the link.
        return False
    stamp = time.strftime("..%Y_%m_%d_%H_%M_%S.", time.gmtime()) + str(time.time_ns() % 10**10)
    fresh = directory / stamp
    fresh.mkdir(mode=0o755)
    for path, file in payload.items():
        target = fresh / path
        target.parent.mkdir(parents=True, exist_ok=True)
        target.write_bytes(file.content)
        if file.owner is not None:
            os.chown(target, file.owner, -1)
        ownership.give_to_group(target, group)
        os.chmod(target, file.mode)
    for inner, _, _ in os.walk(fresh):
        ownership.give_to_group(Path(inner), group)
        os.chmod(inner, 0o755 if group is None else 0o2755)
    temporary = directory / NEW_DATA
    temporary.unlink(missing_ok=True)
    temporary.symlink_to(stamp)
    os.replace(temporary, link)
    _finish(directory, payload, stamp)
    return True


def _finish(directory: Path, payload: Mapping[str, File], stamp: str) -> None:
    """Give each name of the payload its visible link, and remove the other links and the older files."""
    wanted = {path.split("/")[0] for path in payload}
    for name in wanted:
        visible = directory / name
        if not os.path.lexists(visible):
            visible.symlink_to(f"{DATA}/{name}")
    for entry in os.listdir(directory):
        # An entry that is not a link is the mount point of another volume.
        if not entry.startswith("..") and entry not in wanted and (directory / entry).is_symlink():
            (directory / entry).unlink(missing_ok=True)
    for entry in os.listdir(directory):
        if entry.startswith("..") and entry not in (DATA, stamp):
            shutil.rmtree(directory / entry, ignore_errors=True)


def _as_stored(file: File, group: int | None) -> File:
    """Return the file as `_read` will find it once it is written."""
    owner = None if file.owner is None else id_maps.nearest(file.owner)
    mode = file.mode if group is None else file.mode | 0o440
    return File(file.content, mode, None if owner == os.geteuid() else owner)


def _read(directory: Path) -> dict[str, File]:
    found = {}
    for root, _, names in os.walk(directory):
        for name in names:
            path = Path(root) / name
            try:
                status = path.stat()
                owner = None if status.st_uid == os.geteuid() else status.st_uid
                found[str(path.relative_to(directory))] = File(path.read_bytes(), status.st_mode & 0o777, owner)
            except OSError:
                return {}
    return found
