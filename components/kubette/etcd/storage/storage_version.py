"""Pure: the version of the database's layout, which etcd 3.6 was the first to write into it, and what changes it.

Between 3.5 and 3.6 the layouts differ by this mark alone, and 3.5 can read whatever 3.6 writes into its log.
Counterpart of upstream's `schema` package. A version is (major, minor).
"""

from collections.abc import Mapping

Version = tuple[int, int]
KEY = b"storageVersion"
_TERM = b"term"
OLDEST = (3, 5)
FIRST_MARKED = (3, 6)


class StorageVersionError(Exception):
    """The storage version is unusable. The message is shown to the user."""


def text(version: Version) -> str:
    return f"{version[0]}.{version[1]}"


def mark(version: Version) -> bytes:
    """Encode a storage version as the database stores it."""
    return f"{text(version)}.0".encode()


def of(meta: Mapping[bytes, bytes]) -> Version:
    """Read the storage version from a `meta` bucket. Raises StorageVersionError for a database of 3.4 or older."""
    if KEY in meta:
        major, minor = meta[KEY].decode().split(".")[:2]
        return int(major), int(minor)
    if not any(meta.get(_TERM, b"")):
        raise StorageVersionError("missing term information")
    return OLDEST


def check(current: Version, target: Version, newest: Version) -> None:
    """Raise StorageVersionError if a program of the release `newest` cannot migrate from one version to the other."""
    if current[0] != target[0]:
        raise StorageVersionError("cannot create migration plan: changing major storage version is not supported")
    unknown = [
        minor for minor in range(min(current[1], target[1]) + 1, max(current[1], target[1]) + 1) if minor > newest[1]
    ]
    if unknown:
        first = min(unknown) if target > current else max(unknown)
        raise StorageVersionError(f'cannot create migration plan: version "{target[0]}.{first}.0" is not supported')


def marked(meta: Mapping[bytes, bytes], version: Version) -> dict[bytes, bytes]:
    """Return the `meta` bucket in the layout of this storage version."""
    rest = {key: value for key, value in meta.items() if key != KEY}
    return {**rest, KEY: mark(version)} if version >= FIRST_MARKED else rest
