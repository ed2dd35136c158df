"""Deletes a tree in which pods may have left anything. Only `ownership` calls this, after it has checked the path."""

import contextlib
import errno
import os
import pickle
from pathlib import Path

from kubette.machines.errors import ClusterError, OwnershipError
from kubette.stdx import forking, tree_removal


def delete(path: Path) -> None:
    try:
        _remove(path)
    except PermissionError as error:
        if os.geteuid() == 0:
            raise
        _delete_in_user_namespace(path, error)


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
