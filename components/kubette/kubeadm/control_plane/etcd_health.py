"""Pure: whether etcd is healthy enough for a join or an upgrade (upstream: getClusterStatus in util/etcd)."""

from collections.abc import Sequence
from dataclasses import dataclass

from kubette.api import changes
from kubette.api.releases import Release


@dataclass(frozen=True, slots=True)
class Status:
    """What a voting member has responded. `errors` are its alarms, or that it has no leader."""

    url: str
    failure: str = ""
    errors: tuple[str, ...] = ()


def objections(members: Sequence[Status], kubeadm: Release) -> list[str]:
    """Return what is wrong with the members, or nothing if this release of kubeadm goes on."""
    if not changes.ETCD_QUORUM.is_in(kubeadm):
        return [_silence(member) for member in members if member.failure]
    sick = []
    for member in members:
        if member.failure:
            sick.append(_silence(member))
        elif member.errors:
            sick.append(f"member {member.url} is not healthy: {','.join(member.errors)}")
    has_quorum = len(members) - len(sick) > len(members) // 2
    return [] if has_quorum else sick


def _silence(member: Status) -> str:
    return f"the status of member {member.url} is not available: {member.failure}"
