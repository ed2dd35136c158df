"""Unused RSA keys on disk, which a running cluster has generated for the user's next new clusters.

A key is a file whose name holds its checksum and its origin. Whoever deletes the file owns the key, so no two clusters
get the same one. The origin is the present boot of the host and the identity of the directory. So nothing needs to be
synced, and a key is never used after a power cut has brought it back, or from a backup or an image of the directory.

The stock only saves time. If it cannot be used for any reason, it is empty and stays so.
"""

import contextlib
import fcntl
import hashlib
import os
import re
import signal
import stat
from collections.abc import Iterator
from pathlib import Path

from kubette.machines.errors import OwnershipError
from kubette.machines.host import ownership
from kubette.machines.isolation import namespaces
from kubette.stdx import boot_id, forking

SIZE = 36  # This is enough for a cluster with three control planes.
KEY_BITS = 2048

_NAME = re.compile(r"[0-9a-f]{32}-[0-9a-f]{32}\.key")
_KEY_BYTES_MAX = 4096
_OF_OTHERS = 0o077
# At the lowest priority, a busy computer would take seconds to let the killed process end, and `kubette down` waits.
_NICENESS = 10


def of_user() -> Path | None:
    """Return the stock's directory, or None if this user has no cache directory of their own."""
    configured = os.environ.get("XDG_CACHE_HOME", "")
    cache = Path(configured if os.path.isabs(configured) else os.path.expanduser("~/.cache"))
    # Under sudo, HOME may be another user's, who could not remove what root made there.
    existing = next((path for path in (cache / "kubette", cache, cache.parent) if os.path.exists(path)), None)
    if existing is None or not cache.is_absolute() or existing.stat().st_uid != os.geteuid():
        return None
    return cache / "kubette/spare-keys"


def count(directory: Path | None) -> int:
    """Return how many keys seem to be in stock. Another start may take them first."""
    with contextlib.suppress(OSError), _opened(directory) as fd:
        return len(_current_names(fd))
    return 0


def take(directory: Path | None, wanted: int) -> list[bytes]:
    """Remove up to `wanted` keys from the stock, and return them in PEM."""
    keys: list[bytes] = []
    with contextlib.suppress(OSError), _opened(directory) as fd:
        for name in _current_names(fd):
            if len(keys) == wanted:
                break
            with contextlib.suppress(OSError):
                keys += _take_one(fd, name)
    return keys


def refill(directory: Path) -> None:
    """Generate keys until the stock is full. Do nothing while another process does that."""
    with contextlib.suppress(OSError, OwnershipError):
        _make(directory)
        with _opened(directory) as fd:
            fcntl.flock(fd, fcntl.LOCK_EX | fcntl.LOCK_NB)
            for name in set(_key_names(fd)) - set(_current_names(fd)):
                os.unlink(name, dir_fd=fd)
            while len(_current_names(fd)) < SIZE:
                _put(fd, _new_key())


def start_refill(directory: Path) -> int:
    """Fork a child that refills the stock at a low priority and ends with its parent. Return its process ID."""
    import setproctitle

    def work() -> None:
        forking.reset(set())
        namespaces.die_with_parent(signal.SIGKILL)
        setproctitle.setproctitle("kubette: spare keys")
        with contextlib.suppress(OSError):
            os.nice(_NICENESS)
        refill(directory)

    return forking.start(work)


def _make(directory: Path) -> None:
    for parent in (directory.parent.parent, directory.parent):
        parent.mkdir(mode=0o700, exist_ok=True)
    if not os.path.lexists(directory) or (not directory.is_symlink() and directory.stat().st_uid == os.geteuid()):
        ownership.claim(directory)


@contextlib.contextmanager
def _opened(directory: Path | None) -> Iterator[int]:
    """Open a directory that no other user can enter. Later steps use the descriptor, so that it cannot be swapped."""
    if directory is None:
        raise FileNotFoundError("there is no stock")
    fd = os.open(directory, os.O_RDONLY | os.O_DIRECTORY | os.O_NOFOLLOW | os.O_CLOEXEC)
    try:
        if not _is_private(os.fstat(fd)):
            raise PermissionError(f"{directory} is not private")
        yield fd
    finally:
        os.close(fd)


def _is_private(status: os.stat_result) -> bool:
    return status.st_uid == os.geteuid() and not status.st_mode & _OF_OTHERS


def _origin(fd: int) -> str:
    """Raise OSError unless the directory has our mark. No copy of the mark has the same inode and change time."""
    mark = os.stat(ownership.MARK, dir_fd=fd, follow_symlinks=False)
    boot = boot_id.read()
    if not boot:
        raise OSError("the host's boot has no ID")
    return _checksum(f"{boot} {mark.st_dev} {mark.st_ino} {mark.st_ctime_ns}".encode())


def _checksum(data: bytes) -> str:
    return hashlib.sha256(data).hexdigest()[:32]


def _key_names(fd: int) -> list[str]:
    return [name for name in os.listdir(fd) if _NAME.fullmatch(name)]


def _current_names(fd: int) -> list[str]:
    origin = _origin(fd)
    return [name for name in _key_names(fd) if name.startswith(origin)]


def _take_one(fd: int, name: str) -> list[bytes]:
    """Delete a file, and return its key unless it is damaged or other users could read it."""
    with open(os.open(name, os.O_RDONLY | os.O_NOFOLLOW | os.O_NONBLOCK, dir_fd=fd), "rb") as file:
        status = os.fstat(file.fileno())
        pem = file.read(_KEY_BYTES_MAX) if stat.S_ISREG(status.st_mode) else b""
    os.unlink(name, dir_fd=fd)  # Of two starts that have read the file, only one gets past this line.
    is_sound = _is_private(status) and name.endswith(f"-{_checksum(pem)}.key")
    return [pem] if is_sound else []


def _put(fd: int, pem: bytes) -> None:
    """Store a key. It needs no temporary name, since a file left unfinished by a kill does not match its checksum."""
    name = f"{_origin(fd)}-{_checksum(pem)}.key"
    created = os.open(name, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600, dir_fd=fd)
    try:
        with open(created, "wb") as file:
            file.write(pem)
    except OSError:
        os.unlink(name, dir_fd=fd)
        raise


def _new_key() -> bytes:
    from cryptography.hazmat.primitives import serialization
    from cryptography.hazmat.primitives.asymmetric import rsa

    key = rsa.generate_private_key(public_exponent=65537, key_size=KEY_BITS)
    return key.private_bytes(
        serialization.Encoding.PEM, serialization.PrivateFormat.TraditionalOpenSSL, serialization.NoEncryption()
    )
