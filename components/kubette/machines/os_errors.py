"""Describes a failed system call or an unusable disk in one line, with the path and a remedy."""

import errno
import os
import resource
from pathlib import Path

from kubette.stdx import files, system_errors

# etcd reserves a log segment of this size at once. When that fails, it exits and the rest of the disk stays free.
FREE_BYTES_MIN = 64 << 20
FREE_INODES_MIN = 8
SHORTAGES = (errno.ENOSPC, errno.EDQUOT, errno.EMFILE, errno.ENFILE)
FREE_SOME_SPACE = "free some space on that disk"

_NO_INODES = "the disk has no inodes left, so delete some files on it"
_REMEDIES = {
    errno.ENOSPC: FREE_SOME_SPACE,
    errno.EDQUOT: "delete some of your files on that disk, or ask for a larger quota",
    errno.EROFS: "mount that disk read-write, or use another directory",
    errno.EMFILE: "raise the limit with ulimit -n",
    errno.ENFILE: "close other programs, or raise the sysctl fs.file-max",
    errno.EACCES: "check the owner and the mode of",
    errno.EIO: "look for a failing disk in the output of dmesg",
    errno.ENOMEM: "stop other clusters or programs to free some memory",
    errno.EFBIG: "raise the limit with ulimit -f",
}


def describe(error: OSError, directory: Path) -> str:
    """Return the line for an error. A failed write names no file, so the disk of `directory` is examined for it."""
    path = _path_of(error)
    cause = _cause(error)
    if files.is_unwritable_disk(error):
        if path is None and error.errno == errno.ENOSPC and disk_error(directory) is None:
            return f"cannot write to {directory} or to the command's output: {cause}; {remedy(error, directory)}"
        return f"cannot write to {path or directory}: {cause}; {remedy(error, directory)}"
    if error.errno in (errno.EMFILE, errno.ENFILE):  # Which file hit the limit is a matter of chance.
        return f"cannot open another file: {cause}; {remedy(error, directory)}"
    if path is None:
        return f"{cause}; {remedy(error, directory)}"
    return f"cannot use {path}: {cause}; {remedy(error, directory)}"


def remedy(error: OSError, directory: Path) -> str:
    path = _path_of(error) or directory
    if error.errno == errno.ENOSPC and (disk := _disk_of(path)):
        if _lacks_inodes(disk):
            return _NO_INODES
        if _lacks_blocks(disk) and (free_mb := disk.f_bavail * disk.f_frsize >> 20):
            # The user will find more, because the failed command then removes its temporary files.
            return f"{_REMEDIES[errno.ENOSPC]}, which had only {free_mb} MB left at that moment"
    if error.errno == errno.EMFILE:
        return f"{_REMEDIES[errno.EMFILE]} (it is {resource.getrlimit(resource.RLIMIT_NOFILE)[0]})"
    if error.errno == errno.EACCES:
        return f"{_REMEDIES[errno.EACCES]} {_nearest_visible(path)}"
    otherwise = "check that path" if _path_of(error) else "kubette doctor may find the reason"
    return _REMEDIES.get(error.errno or 0, otherwise)


def names_a_cause(message: str) -> bool:
    """Return whether a message contains a specific line of `describe`. Other processes send errors only as text."""
    return any(text in message for text in (_NO_INODES, *_REMEDIES.values()))


def disk_error(directory: Path) -> OSError | None:
    """Return the error that a write would meet if the disk is full or read-only. The directory need not exist."""
    disk = _disk_of(directory)
    if disk is None:
        return None
    if disk.f_flag & os.ST_RDONLY:
        return OSError(errno.EROFS, os.strerror(errno.EROFS), str(directory))
    if _lacks_blocks(disk) or _lacks_inodes(disk):
        return OSError(errno.ENOSPC, os.strerror(errno.ENOSPC), str(directory))
    return None


def read_error(directory: Path) -> OSError | None:
    """Return an error if this user may not list or enter the directory, or may not enter one above it."""
    visible = _nearest_visible(directory)
    needed = os.R_OK | os.X_OK if visible == directory else os.X_OK
    if os.access(visible, needed) or not os.path.isdir(visible):
        return None
    return OSError(errno.EACCES, os.strerror(errno.EACCES), str(directory))


def _lacks_blocks(disk: os.statvfs_result) -> bool:
    """Return whether the disk is nearly full. One without a fixed size reports a total of zero blocks or inodes."""
    return disk.f_blocks > 0 and disk.f_bavail * disk.f_frsize < FREE_BYTES_MIN


def _lacks_inodes(disk: os.statvfs_result) -> bool:
    return disk.f_files > 0 and disk.f_favail < FREE_INODES_MIN


def _disk_of(path: Path) -> os.statvfs_result | None:
    try:
        return os.statvfs(_nearest_visible(path))
    except OSError:
        return None


def _nearest_visible(path: Path) -> Path:
    """Return the path itself, or its nearest ancestor that this user can see."""
    return next((each for each in (path, *path.parents) if os.path.exists(each)), path)


def _path_of(error: OSError) -> Path | None:
    """Return the path of an error. A copy, a link or a rename has two, and the second is the one that is written."""
    name = error.filename2 or error.filename
    return Path(os.fsdecode(name)) if isinstance(name, str | bytes | os.PathLike) else None


def _cause(error: OSError) -> str:
    is_of_disk_or_limit = error.errno in (*SHORTAGES, errno.EROFS)
    return system_errors.by_number(error) if is_of_disk_or_limit else system_errors.cause(error)
