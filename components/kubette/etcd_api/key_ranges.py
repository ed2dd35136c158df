"""Pure: the range of keys with which a request to etcd asks for a prefix (clientv3's GetPrefixRangeEnd)."""


def prefix_end(prefix: bytes) -> bytes:
    """Return the end of the range of all keys that begin with `prefix`."""
    for at in reversed(range(len(prefix))):
        if prefix[at] < 0xFF:
            return prefix[:at] + bytes([prefix[at] + 1])
    return b"\0"  # To etcd, this means that the range has no end.
