"""Pure: revisions, packed into one integer so that ordering and hashing are those of an int.

`main` counts the transactions that changed something, `sub` the changes inside one.
"""

import struct

SUB_BITS = 32
# A dict places an integer by its lowest bits. With a power of two, all revisions without a `sub` would collide.
_STRIDE = (1 << SUB_BITS) + 1
_STRUCT = struct.Struct(">QcQ")
TOMBSTONE_MARK = b"t"


def pack(main: int, sub: int = 0) -> int:
    return main * _STRIDE + sub


def main_of(revision: int) -> int:
    return revision // _STRIDE


def end_of(main: int) -> int:
    """Return the packed revision after every change of transaction `main`."""
    return (main + 1) * _STRIDE


def to_key(revision: int, tombstone: bool) -> bytes:
    """Return the key of a revision in etcd's `key` bucket."""
    main, sub = divmod(revision, _STRIDE)
    key = _STRUCT.pack(main, b"_", sub)
    return key + TOMBSTONE_MARK if tombstone else key


def from_key(key: bytes) -> tuple[int, bool]:
    """Parse a bucket key into its revision and whether it marks a tombstone. Raises ValueError."""
    tombstone = len(key) != _STRUCT.size
    if not tombstone or key[_STRUCT.size :] == TOMBSTONE_MARK:
        main, mark, sub = _STRUCT.unpack_from(key)
        if mark == b"_":
            return main * _STRIDE + sub, tombstone
    raise ValueError(f"invalid revision key {key.hex()}")
