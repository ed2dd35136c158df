"""Pure: when to say that upstream's kubelet would refuse a host with cgroup v1 (its field failCgroupV1).

Ours stops only if that field is set, because the host is the user's own computer. A new cluster gets no caveat for the
default, since every cluster on such a computer would have one.
"""

from kubette.api import changes, releases

CAVEAT = (
    "This node has cgroup v1. Upstream's kubelet would not start, and say \"kubelet is configured to not run on a host "
    'using cgroup v1". Move to cgroup v2, or set failCgroupV1: false'
)


def needs_caveat(fails: bool | None, release: tuple[int, int], earlier_version: str) -> bool:
    """Return whether an upgrade from `earlier_version` would have stopped a kubelet that leaves `fails` unset."""
    if fails is not None:
        return False
    try:
        earlier = releases.parse(earlier_version)
    except ValueError:
        return False
    return changes.FAILS_ON_CGROUP_V1.is_in(release[1]) and not changes.FAILS_ON_CGROUP_V1.is_in(earlier.minor)
