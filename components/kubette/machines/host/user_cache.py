"""Private directories in the user's cache. What they hold only saves time, so the user may delete them at any time."""

import contextlib
import os
import re
from collections.abc import Iterator
from pathlib import Path

from kubette.machines.host import ownership

_OF_OTHERS = 0o077
# The files in which earlier releases kept secrets, by their directory.
_RETIRED = {
    "spare-keys": r"[0-9a-f]{32}-[0-9a-f]{32}\.key",
    "explorer": r"salt|\.?[0-9a-f]{32}\.(runs|progress|passed)(\.\d+\.tmp)?",
}


def directory(name: str) -> Path | None:
    """Return the path of one of these directories, or None if this user has no cache directory of their own."""
    return _directory("XDG_CACHE_HOME", "~/.cache", name)


def state_directory(name: str) -> Path | None:
    """Like `directory`, for what must not be saved together with the cache."""
    return _directory("XDG_STATE_HOME", "~/.local/state", name)


def _directory(variable: str, default: str, name: str) -> Path | None:
    configured = os.environ.get(variable, "")
    base = Path(configured if os.path.isabs(configured) else os.path.expanduser(default))
    up_to_home = (base / "kubette", base, *base.parents[: default.count("/")])
    # Under sudo, HOME may be another user's, who could not remove what root made there.
    existing = next((path for path in up_to_home if os.path.exists(path)), None)
    if existing is None or not base.is_absolute() or existing.stat().st_uid != os.geteuid():
        return None
    return base / "kubette" / name


def make(path: Path) -> None:
    """Create and mark the directory. Raise OSError, or OwnershipError if something of the user's is there."""
    for parent in (path.parent.parent, path.parent):
        parent.mkdir(mode=0o700, parents=True, exist_ok=True)
    if not os.path.lexists(path) or (not path.is_symlink() and path.stat().st_uid == os.geteuid()):
        ownership.claim(path)


def remove_retired() -> None:
    """Delete the secrets that earlier releases have cached, because CI systems save these directories."""
    for name, pattern in _RETIRED.items():
        path = directory(name)
        with contextlib.suppress(OSError):
            if path is None or not (path / ownership.MARK).is_file():
                continue
            for file in path.iterdir():
                if re.fullmatch(pattern, file.name):
                    file.unlink(missing_ok=True)


@contextlib.contextmanager
def opened(path: Path | None) -> Iterator[int]:
    """Open a directory that no other user can enter. Later steps use the descriptor, so that it cannot be swapped."""
    if path is None:
        raise FileNotFoundError("the user has no cache directory")
    fd = os.open(path, os.O_RDONLY | os.O_DIRECTORY | os.O_NOFOLLOW | os.O_CLOEXEC)
    try:
        if not is_private(os.fstat(fd)):
            raise PermissionError(f"{path} is not private")
        yield fd
    finally:
        os.close(fd)


def is_private(status: os.stat_result) -> bool:
    return status.st_uid == os.geteuid() and not status.st_mode & _OF_OTHERS
