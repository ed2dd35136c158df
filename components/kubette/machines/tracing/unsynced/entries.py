"""Reads the entries of a machine's directories from the host, and undoes a change of them."""

import contextlib
import errno
import os
import stat

from kubette.kernel import inode_flags, syscalls
from kubette.machines.tracing.unsynced.changes import Change, Entry, Remains, is_same_file


def read(path: str) -> Entry | None:
    try:
        status = os.lstat(path)
    except (FileNotFoundError, NotADirectoryError):
        return None
    is_whiteout = stat.S_ISCHR(status.st_mode) and not status.st_rdev
    return Entry(status.st_ino, status.st_mode, status.st_uid, status.st_gid, is_whiteout)


def keep(path: str, entry: Entry, link: str) -> Remains:
    """Save an entry that is about to be removed or replaced. Raises OSError."""
    if not entry.is_directory:
        os.link(path, link, follow_symlinks=False)
        return Remains(link, os.lstat(link).st_blocks * 512)
    return attributes_of(path, entry)


def attributes_of(path: str, entry: Entry) -> Remains:
    """Save the attributes of an entry that are about to change. Raises OSError."""
    status = os.lstat(path)
    flags = inode_flags.of_path(path) if _has_flags(entry) else 0
    times_ns = (status.st_atime_ns, status.st_mtime_ns)
    return Remains(attributes=tuple(_extended_attributes(path).items()), times_ns=times_ns, flags=flags)


def is_synchronous(path: str) -> bool:
    entry = read(path)
    return entry is not None and _has_flags(entry) and bool(inode_flags.of_path(path) & inode_flags.SYNCHRONOUS)


def _has_flags(entry: Entry) -> bool:
    return entry.is_directory or stat.S_ISREG(entry.mode)


def _extended_attributes(path: str) -> dict[str, bytes]:
    try:
        names = os.listxattr(path, follow_symlinks=False)
        return {name: os.getxattr(path, name, follow_symlinks=False) for name in names}
    except OSError:  # Not every file system has them.
        return {}


def undo(disk: str, change: Change) -> None:
    """Undo a change on the disk of a machine that is off. Raises OSError if the disk is not as the change left it."""
    for step in change.steps:
        _check(disk + step.path, step.after)
    source = change.steps[0]
    target = change.steps[-1]
    if source is target or not is_same_file(source.before, target.after):
        # An overlay renames a file of its lower layer by copying it, so that rename has two unrelated steps.
        for step in change.steps:
            _restore(disk + step.path, step.before, change.remains if step is target else Remains(), step.after)
    elif is_same_file(target.before, source.after):
        syscalls.exchange(disk + source.path, disk + target.path)
    else:
        if source.after:  # It is a whiteout.
            os.unlink(disk + source.path)
        _move_back(disk + source.path, disk + target.path, target.before, change.remains)


def _check(path: str, expected: Entry | None) -> None:
    folder = os.path.dirname(path)
    found = read(path)
    # A directory that we have brought back has a new inode.
    are_directories = found and expected and found.is_directory and expected.is_directory
    is_as_left = found == expected or is_same_file(found, expected) or are_directories
    # A link on the way could lead to the host's files.
    if not is_as_left or os.path.realpath(folder) != folder:
        raise OSError(errno.ESTALE, "it was also changed in a way that the tracer cannot see")


def _move_back(source: str, target: str, replaced: Entry | None, remains: Remains) -> None:
    if replaced and not replaced.is_directory and not replaced.is_whiteout:
        # The target's name must not be missing for a moment, because the cut may be interrupted.
        os.link(target, source, follow_symlinks=False)
        os.rename(remains.link, target)
    else:
        os.rename(target, source)
        _restore(target, replaced, remains, None)


def _restore(path: str, wanted: Entry | None, remains: Remains, present: Entry | None) -> None:
    if wanted and is_same_file(wanted, present):
        _set_attributes(path, wanted, remains)
        return
    if present and present.is_directory:
        os.rmdir(path)
    elif present and (wanted is None or wanted.is_directory):
        os.unlink(path)
    if wanted and wanted.is_directory:
        os.mkdir(path)
        _set_attributes(path, wanted, remains)
    elif wanted:
        os.rename(remains.link, path)


def _set_attributes(path: str, entry: Entry, remains: Remains) -> None:
    if remains.times_ns is None:
        _set_owner_and_mode(path, entry)
        return
    if _has_flags(entry) and inode_flags.of_path(path) != remains.flags:
        with contextlib.suppress(OSError):  # Some flags are the file system's own, and differ in a new directory.
            inode_flags.set_at(path, remains.flags)
    _set_owner_and_mode(path, entry)
    present = _extended_attributes(path)
    wanted = dict(remains.attributes)
    for name in present | wanted:
        with contextlib.suppress(PermissionError):  # A security label is the host's to set.
            if name not in wanted:
                os.removexattr(path, name, follow_symlinks=False)
            elif wanted[name] != present.get(name):
                os.setxattr(path, name, wanted[name], follow_symlinks=False)
    os.utime(path, ns=remains.times_ns, follow_symlinks=False)


def _set_owner_and_mode(path: str, entry: Entry) -> None:
    status = os.lstat(path)
    if (status.st_uid, status.st_gid) != (entry.uid, entry.gid):
        os.lchown(path, entry.uid, entry.gid)
    if not stat.S_ISLNK(status.st_mode):
        os.chmod(path, stat.S_IMODE(entry.mode))
