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
import time
from pathlib import Path

from kubette.machines.errors import OwnershipError
from kubette.machines.host import ownership, user_cache
from kubette.machines.isolation import namespaces
from kubette.stdx import boot_id, forking

SIZE = 36  # This is enough for a cluster with three control planes.
KEY_BITS = 2048

_NAME = re.compile(r"[0-9a-f]{32}-[0-9a-f]{32}\.key")
_KEY_BYTES_MAX = 4096
# At the lowest priority, a busy computer would take seconds to let the killed process end, and `kubette down` waits.
_NICENESS = 10
# The new cluster's own pods are still starting, and niceness does not count against processes in other cgroups.
_DELAY_S = 0.5


def of_user() -> Path | None:
    """Return the stock's directory, or None if this user has no cache directory of their own."""
    return user_cache.directory("spare-keys")


def count(directory: Path | None) -> int:
    """Return how many keys seem to be in stock. Another start may take them first."""
    with contextlib.suppress(OSError), user_cache.opened(directory) as fd:
        return len(_current_names(fd))
    return 0


def take(directory: Path | None, wanted: int) -> list[bytes]:
    """Remove up to `wanted` keys from the stock, and return them in PEM."""
    keys: list[bytes] = []
    with contextlib.suppress(OSError), user_cache.opened(directory) as fd:
        for name in _current_names(fd):
            if len(keys) == wanted:
                break
            with contextlib.suppress(OSError):
                keys += _take_one(fd, name)
    return keys


def refill(directory: Path) -> None:
    """Generate keys until the stock is full. Do nothing while another process does that."""
    with contextlib.suppress(OSError, OwnershipError):
        user_cache.make(directory)
        with user_cache.opened(directory) as fd:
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
        time.sleep(_DELAY_S)
        refill(directory)

    return forking.start(work)


def _origin(fd: int) -> str:
    """Return the stock's origin. No copy of the mark has the same inode and ctime. Raises OSError without the mark."""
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
    is_sound = user_cache.is_private(status) and name.endswith(f"-{_checksum(pem)}.key")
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
