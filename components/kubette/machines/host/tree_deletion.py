"""Deletes a tree in which pods may have left anything. Only `ownership` calls this, after it has checked the path."""

import contextlib
import errno
import os
import pickle
from pathlib import Path

from kubette.kernel import inode_flags
from kubette.machines.errors import ClusterError, OwnershipError
from kubette.stdx import forking, tree_removal

_PROTECTIONS = inode_flags.IMMUTABLE | inode_flags.APPEND_ONLY


def delete(path: Path) -> None:
    if os.geteuid() == 0:
        _delete_as_root(path)
        return
    try:
        _remove(path)
    except PermissionError as error:
        _delete_in_user_namespace(path, error)


def _delete_as_root(path: Path) -> None:
    """Delete even what a machine's root has protected with `chattr +i` or `chattr +a`."""
    while True:
        try:
            _remove(path)
        except PermissionError as error:
            entry = Path(error.filename)
            suspects = [each for each in (entry, entry.parent) if each.is_relative_to(path)]
            if not any(map(_maybe_unprotect, suspects)):
                raise
        else:
            return


def _maybe_unprotect(path: Path) -> bool:
    """Clear the attributes that forbid a deletion, and return whether the file had one."""
    if path.is_symlink() or not (path.is_file() or path.is_dir()):
        return False
    flags = inode_flags.of_path(str(path))
    if flags & _PROTECTIONS:
        inode_flags.set_at(str(path), flags & ~_PROTECTIONS)
    return bool(flags & _PROTECTIONS)


def _remove(path: Path) -> None:
    try:
        tree_removal.remove(path)
    except OSError as error:
        if error.errno == errno.EBUSY:
            raise OwnershipError(f"cannot remove {error.filename}: it is a mount point; unmount it first") from None
        if error.errno == errno.ESTALE:
            raise OwnershipError(f"cannot remove {error.filename}: {error.strerror}") from None
        raise


def _delete_in_user_namespace(path: Path, denial: PermissionError) -> None:
    """Delete as root of a user namespace, because pods may have left files of subordinate users."""
    import signal

    from kubette.machines.isolation import namespaces

    reading, writing = os.pipe()

    def delete() -> None:
        outcome: Exception | None = None
        with contextlib.suppress(OSError):  # Without a namespace, the walk reports the file that is in the way.
            namespaces.enter_user_namespace()
        namespaces.die_with_parent(signal.SIGKILL)
        try:
            _remove(path)
        except (OSError, ClusterError) as error:
            outcome = error
        os.write(writing, pickle.dumps(outcome))

    child = forking.start(delete)
    os.close(writing)
    try:
        with open(reading, "rb") as pipe:
            report = pipe.read()
    finally:
        os.kill(child, signal.SIGKILL)  # After Ctrl-C, it must not go on without the caller's lock.
        os.waitpid(child, 0)
    if not report:
        raise ClusterError(f"cannot remove {path}: the process that removed it was killed") from denial
    if failure := pickle.loads(report):
        raise failure
