"""Proves that a path on the host is kubette's before it is changed or deleted.

A directory is ours if it holds the mark, an empty file that is made first and removed last. An interruption therefore
leaves either a marked directory or an empty one. Clusters of earlier releases are recognised by their contents.

A refusal is an `OwnershipError` that names what is in the way. Other failures are plain OSErrors.
"""

import contextlib
import errno
import os
import re
from collections.abc import Callable
from pathlib import Path

from kubette.machines.errors import OwnershipError
from kubette.machines.host import cluster_contents
from kubette.stdx import files

MARK = ".made-by-kubette"
_DRAFT = re.compile(r"\..*\.kubette-draft-.+", re.DOTALL)
_DRAFT_STEM_LENGTH_MAX = 40  # The target's own name may already be as long as a name can be.
_SIGNATURE_BYTES_MAX = 4096
_OF_FILE_SYSTEM = "lost+found"


def is_ours(directory: Path) -> bool:
    """Return whether kubette made this directory, or the directory that this link leads to."""
    return os.path.isfile(directory / MARK) or cluster_contents.is_cluster(directory)


def claim(directory: Path) -> None:
    """Make a directory and mark it. One that exists must be empty or ours already."""
    with contextlib.suppress(FileExistsError):
        directory.mkdir(mode=0o700, parents=True)
    # The order matters: another process that claims the directory marks it before it fills it.
    if _is_empty(directory):
        directory.chmod(0o700)
    elif not is_ours(directory):
        raise refusal("use", directory)
    _mark(directory)


def strangers(directory: Path) -> list[Path]:
    """Return the entries of a cluster's directory that kubette never makes. A draft has none."""
    if _DRAFT.fullmatch(directory.name) or not directory.is_dir():
        return []
    return [entry for entry in _entries(directory) if not cluster_contents.is_own_entry(entry)]


def remove(path: Path) -> None:
    """Delete a directory of ours, or a file or tree inside one. Do nothing if it is missing.

    A directory's `strangers` stay, and the directory is then the user's. No link is followed, except the one that a
    user has left in the place of a whole cluster. To delete files of subordinate users, this function forks.
    """
    try:
        path.lstat()
    except (FileNotFoundError, NotADirectoryError):
        return
    path = path.resolve() if path.name == ".." else path.parent.resolve() / path.name
    owner = next((parent for parent in path.parents if is_ours(parent)), None)
    if is_ours(path) and not (owner and path.is_symlink()):
        _remove_directory(path)
    elif owner:
        _delete_in(owner, path)
    elif _is_empty(path):
        _remove_if_empty(path)
    elif os.path.lexists(path):
        raise refusal("remove", path)


def draft_of(target: Path, token: str) -> Path:
    """Return the name of a hidden directory beside `target`, in which it can be prepared."""
    return target.with_name(f".{target.name[:_DRAFT_STEM_LENGTH_MAX]}.kubette-draft-{token}")


def publish(source: Path, target: Path, may_replace: Callable[[Path], bool] = lambda _: False) -> None:
    """Rename a file or directory durably. The caller syncs the files in a directory.

    Nothing is replaced, unless `may_replace` recognises it as an earlier output.
    """
    from kubette.stdx import renaming

    fd = os.open(source, os.O_RDONLY)
    try:
        os.fsync(fd)
    finally:
        os.close(fd)
    try:
        renaming.without_replacing(source, target)
    except FileExistsError:
        if not may_replace(target):
            raise OwnershipError(f"cannot write {target}: it already exists") from None
        source.replace(target)
    for directory in {target.parent, source.parent}:
        with contextlib.suppress(PermissionError):  # A directory may be writable without being readable.
            files.fsync_directory(directory)


def check_output(path: Path, signature: bytes) -> None:
    """Refuse to overwrite a file, unless its beginning matches `signature`, a pattern for what kubette writes there.

    An empty file, such as one from `mktemp`, has nothing to lose. Neither has a pipe or a terminal.
    """
    if not path.is_file():
        return
    with path.open("rb") as file:
        beginning = file.read(_SIGNATURE_BYTES_MAX)
    if beginning and not re.match(signature, beginning):
        raise refusal("write", path)


def _entries(directory: Path) -> list[Path]:
    return sorted(entry for entry in directory.iterdir() if entry.name not in (MARK, _OF_FILE_SYSTEM))


def _is_empty(path: Path) -> bool:
    return not path.is_symlink() and path.is_dir() and not _entries(path)


def _mark(directory: Path) -> None:
    try:
        os.close(os.open(directory / MARK, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600))
    except FileExistsError:
        return
    except OSError:
        if cluster_contents.is_cluster(directory):  # An old cluster must be purged on a full disk too.
            return
        raise
    files.fsync_directory(directory)


def _remove_directory(path: Path) -> None:
    directory = path.resolve()
    entries = _entries(directory)
    kept = strangers(directory)
    for entry in sorted(entries, key=cluster_contents.removal_order):
        if entry not in kept:
            _delete_in(directory, entry)
    if path.is_symlink() and not kept:
        path.unlink()  # It goes before the mark, because a link to an unmarked directory would block the name.
    (directory / MARK).unlink(missing_ok=True)
    _remove_if_empty(directory)


def _remove_if_empty(directory: Path) -> None:
    try:
        directory.rmdir()
    except OSError as error:
        # EBUSY means that the user has given the cluster a file system of its own.
        if error.errno not in (errno.ENOENT, errno.ENOTEMPTY, errno.EBUSY):
            raise


def _delete_in(owner: Path, path: Path) -> None:
    from kubette.machines.host import tree_deletion

    with contextlib.suppress(OSError):
        _mark(owner)  # The path may be what an unmarked cluster is recognised by.
    tree_deletion.delete(path)


def refusal(verb: str, path: Path) -> OwnershipError:
    """Return the error for a path that is in the way."""
    if path.is_symlink():
        fault = "kubette did not make" if path.exists() else "does not exist"
        cause = f"it is a link to {path.readlink()}, which {fault}"
    elif path.is_dir() and (entries := strangers(path) or _entries(path)):
        more = f" and {len(entries) - 1} more" if len(entries) > 1 else ""
        cause = f"it holds {entries[0].name}{more}, which kubette did not make"
    else:
        cause = "kubette did not make it"
    advice = {"use": "; move it away, or choose another name", "write": "; move it away first"}.get(verb, "")
    return OwnershipError(f"cannot {verb} {path}: {cause}{advice}")
