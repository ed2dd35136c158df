"""Giving a volume's files to the pod's fsGroup (volume/volume_linux.go)."""

import os
import stat
from pathlib import Path

from kubette.stdx import id_maps

_READ_WRITE = 0o660
_EXECUTE = 0o110


def give_to_group(path: Path, group: int | None) -> None:
    """Change the group; `None` leaves it.

    If the machine has no such group, use the one that the runtime gives the pod's processes instead.
    """
    if group is not None:
        os.lchown(path, -1, id_maps.nearest(group, "gid_map"))


def give_tree(root: Path, group: int, policy: str) -> None:
    """Let the group read and write the whole volume, and make new files belong to the group.

    `OnRootMismatch` skips a tree whose root is already correct.
    """
    # The path of a local volume may be a link. Links inside the volume are never followed.
    root = root.resolve()
    if policy == "OnRootMismatch" and is_right(root.stat(), group):
        return
    # The root comes last, so that an interrupted run does not look complete.
    for directory, _, names in os.walk(root, topdown=False):
        for name in names:
            _give(Path(directory, name), group)
        _give(Path(directory), group)


def is_right(root: os.stat_result, group: int) -> bool:
    wanted = _READ_WRITE | _EXECUTE | stat.S_ISGID
    return root.st_gid == id_maps.nearest(group, "gid_map") and root.st_mode & wanted == wanted


def _give(path: Path, group: int) -> None:
    try:
        mode = path.lstat().st_mode
        give_to_group(path, group)
        if stat.S_ISLNK(mode):
            return
        path.chmod(stat.S_IMODE(mode) | _READ_WRITE | (_EXECUTE | stat.S_ISGID if stat.S_ISDIR(mode) else 0))
    except FileNotFoundError:
        return  # Another pod uses the volume, and has just removed it.
