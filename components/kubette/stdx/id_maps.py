"""Finds out which user and group IDs exist. An ordinary user's namespaces may have only one."""

import zlib
from typing import NamedTuple

NOBODY = 65534


class Extent(NamedTuple):
    """A line of uid_map or gid_map."""

    first: int
    first_outside: int
    length: int


def read(map_name: str) -> list[Extent]:
    with open(f"/proc/self/{map_name}", "rb", buffering=0) as file:
        return [Extent(*map(int, line.split())) for line in file.read().splitlines()]


def is_mapped(number: int, map_name: str = "uid_map") -> bool:
    """Return whether this user namespace maps the ID for processes and files. `map_name` is uid_map or gid_map."""
    try:
        extents = read(map_name)
    except OSError:
        return True
    return any(extent.first <= number < extent.first + extent.length for extent in extents)


def narrowed(lowest: int, highest: int, extents: list[Extent]) -> tuple[int, int]:
    """Return the part of a range of ids that the kernel accepts: its ends are mapped, and in order outside too."""
    inside = [each for each in sorted(extents) if each.first <= highest and lowest < each.first + each.length]
    if not inside:
        # Processes that ask for these IDs run as root here.
        return 0, 0
    start = inside[0]
    end = [each for each in inside if each.first_outside >= start.first_outside][-1]
    return max(lowest, start.first), min(highest, end.first + end.length - 1)


def nearest(number: int, map_name: str = "uid_map") -> int:
    """Return the ID if it is mapped. Otherwise return `nobody`, or root if that is the only user."""
    return next((one for one in (number, NOBODY) if is_mapped(one, map_name)), 0)


def fingerprint() -> str:
    """Return a checksum of the ID maps. It differs between namespaces in which the same files have other owners."""
    with open("/proc/self/uid_map", "rb") as users, open("/proc/self/gid_map", "rb") as groups:
        return f"{zlib.crc32(users.read() + groups.read()):08x}"


def is_whole() -> bool:
    """Return whether all IDs are mapped, which means that this process is not inside a user namespace."""
    return is_mapped(2**32 - 2)


def end_of_range(first: int, map_names: tuple[str, ...] = ("uid_map", "gid_map")) -> int:
    """Return where the IDs end that a nested namespace can map in one line, if that line begins at `first`."""
    ends = []
    for name in map_names:
        holding = [each for each in read(name) if each.first <= first < each.first + each.length]
        ends.append(holding[0].first + holding[0].length if holding else first)
    return min(ends)


def has_range(first: int, length: int, map_names: tuple[str, ...] = ("uid_map", "gid_map")) -> bool:
    return first + length <= end_of_range(first, map_names)


def describe_shortage(ids_per_pod: int) -> str:
    """Say why an ordinary user's cluster has no IDs for another pod's user namespace, and what to do."""
    subordinate = end_of_range(1) - 1
    return (
        f"the user who runs this cluster has {subordinate} subordinate IDs, but the node needs {ids_per_pod} "
        f"and each such pod another {ids_per_pod}. Install newuidmap, give that user a larger range in the host's "
        f"/etc/subuid and /etc/subgid ({11 * ids_per_pod} IDs allow 10 such pods on each node) and create the "
        "cluster again, or run it as root"
    )
