"""Pure: when to say that upstream's kubelet would refuse a host with cgroup v1 (its field failCgroupV1).

Our kubelet starts anyway, because the host is the user's own computer. A new cluster gets no caveat for the default,
since every cluster on such a computer would have one.
"""

from kubette.api import releases

_FAILS_BY_DEFAULT_SINCE = (1, 35)
CAVEAT = (
    "This node has cgroup v1. Upstream's kubelet would not start, and say \"kubelet is configured to not run on a host "
    'using cgroup v1". Move to cgroup v2, or set failCgroupV1: false'
)


def needs_caveat(fails: bool | None, release: tuple[int, int], earlier_version: str) -> bool:
    """Return whether the setting `fails`, or an upgrade from `earlier_version`, would have stopped the kubelet."""
    if fails is not None:
        return fails
    try:
        earlier = releases.parse(earlier_version)
    except ValueError:
        return False
    return earlier[:2] < _FAILS_BY_DEFAULT_SINCE <= release
