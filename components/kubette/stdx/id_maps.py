"""Which user and group numbers there are: an ordinary user's namespaces may have but one."""

import zlib

NOBODY = 65534


def is_mapped(number: int, map_name: str = "uid_map") -> bool:
    """Whether a process here can be, or a file belong to, this number; `map_name` is uid_map or gid_map."""
    try:
        with open(f"/proc/self/{map_name}", "rb", buffering=0) as file:
            ranges = [tuple(int(word) for word in line.split()) for line in file.read().splitlines()]
    except OSError:
        return True
    return any(first <= number < first + count for first, _, count in ranges)


def nearest(number: int, map_name: str = "uid_map") -> int:
    """The number itself where it exists; else who stands in for it: `nobody`, or the one user there is."""
    return next((one for one in (number, NOBODY) if is_mapped(one, map_name)), 0)


def fingerprint() -> str:
    """Differs between two namespaces in which the same files have other owners."""
    with open("/proc/self/uid_map", "rb") as users, open("/proc/self/gid_map", "rb") as groups:
        return f"{zlib.crc32(users.read() + groups.read()):08x}"


def is_whole() -> bool:
    """Whether all numbers are there: no user namespace is around this process."""
    return is_mapped(2**32 - 2)
