"""Pure: checks that a membership change keeps the quorum, before it is proposed (`--strict-reconfig-check`).

A member that has just reconnected may fail again at once. So it counts as available only after `HEALTH_INTERVAL_S`
without a break. `connected_s` returns how long a member has been connected: 0 if it is not, and for ever for the local
member.
"""

from collections.abc import Callable, Sequence

from kubette.etcd.state.membership import Member, MembershipError

HEALTH_INTERVAL_S = 5.0


def check_add(voters: Sequence[Member], is_learner: bool, connected_s: Callable[[int], float]) -> None:
    """Raise MembershipError if one more member would put the quorum at risk.

    A learner has no vote yet, but is meant to get one. So any new member counts as one more unavailable voter.
    """
    from_one_to_two = len(voters) == 1 and voters[0].started  # A single member could not grow otherwise.
    if not is_learner and not from_one_to_two:
        _check_started(voters, joining=1, started=0)
    if len(voters) > 1 and _connected(voters, connected_s) < (len(voters) + 1) // 2 + 1:
        raise MembershipError("UNHEALTHY")


def check_remove(voters: Sequence[Member], node: int, is_self: bool, connected_s: Callable[[int], float]) -> None:
    """Raise MembershipError if the removal would cost the quorum. An unavailable member can always be removed."""
    _check_started([member for member in voters if member.id != node], joining=0, started=0)
    if not is_self and not connected_s(node):
        return
    if _connected(voters, connected_s) - 1 < (len(voters) - 1) // 2 + 1:
        raise MembershipError("UNHEALTHY")


def check_promote(voters: Sequence[Member]) -> None:
    """Raise MembershipError if one more voter would cost the quorum. The learner itself is known to run."""
    _check_started(voters, joining=1, started=1)


def _check_started(voters: Sequence[Member], joining: int, started: int) -> None:
    """Raise MembershipError unless a majority of the future voters have started."""
    if started + sum(member.started for member in voters) < (len(voters) + joining) // 2 + 1:
        raise MembershipError("MEMBER_NOT_ENOUGH_STARTED")


def _connected(voters: Sequence[Member], connected_s: Callable[[int], float]) -> int:
    return sum(connected_s(member.id) > HEALTH_INTERVAL_S for member in voters)
