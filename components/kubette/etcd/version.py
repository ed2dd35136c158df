"""Pure: etcd's releases, and the version that a cluster of mixed releases uses.

A process runs as one version, which upstream's image tag would name. A cluster uses the oldest release among its
members, and its log holds only entries that this release understands.
"""

import re
from collections.abc import Sequence

MIN_CLUSTER_VERSION = "3.0.0"  # the version while the members' versions are unknown (upstream's constant)
OLDEST_SPOKEN = "3.4.0"  # the oldest cluster version that we support
_VERSION = re.compile(r"[0-9]+\.[0-9]+\.[0-9]+([-+]|$)", re.ASCII)


def cluster_version(server: str) -> str:
    """Return a server's cluster version, such as `3.6.0`. Members of one minor release speak the same protocol."""
    major, minor = server.split(".")[:2]
    return f"{major}.{minor}.0"


def _minor(version: str) -> tuple[int, ...]:
    return tuple(int(each) for each in version.split(".")[:2])


def is_before(version: str, other: str) -> bool:
    """Return whether `version`, such as `3.4.0`, belongs to an earlier minor release than `other`, such as `3.5`."""
    return _minor(version) < _minor(other)


def is_version(text: str) -> bool:
    return _VERSION.match(text) is not None


def is_compatible(server: str, min_cluster: str, own: str) -> bool:
    """Return whether we can share a cluster with a member of version `server` that needs at least `min_cluster`."""
    if not is_version(server) or not is_version(min_cluster):
        return False
    return not is_before(server, MIN_CLUSTER_VERSION) and not is_before(own, min_cluster)


def decide(current: str, servers: Sequence[str]) -> str:
    """Return the version that the cluster should have. `current` is empty if it has none yet, and an empty string in
    `servers` stands for an unreachable member.
    """
    known = [cluster_version(each) for each in servers if each]
    lowest = min(known, key=_minor)
    if len(known) == len(servers) or (current and is_before(lowest, current)):
        return lowest
    return current or MIN_CLUSTER_VERSION
