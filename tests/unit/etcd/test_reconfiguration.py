"""What --strict-reconfig-check lets pass, by upstream's rules: a majority that has been started, and voters that have
been connected for five seconds.
"""

import math

import pytest

from kubette.etcd.state import reconfiguration
from kubette.etcd.state.membership import Member, MembershipError

LONG, SHORT, AWAY = 5.1, 4.9, 0.0


def _voters(started: str) -> list[Member]:
    """One a letter: `s` has been started, `-` has not."""
    return [
        Member(number, (f"http://{number}",), "m" if letter == "s" else "") for number, letter in enumerate(started, 1)
    ]


def _refusal(change: str, started: str, *connected_s: float, node: int = 0) -> str:
    """Member 1 is asked; the times are those of the others."""
    voters, times = _voters(started), dict(enumerate((math.inf, *connected_s), 1))
    try:
        if change == "promote":
            reconfiguration.check_promote(voters)
        elif change == "remove":
            reconfiguration.check_remove(voters, node, node == 1, lambda each: times.get(each, 0.0))
        else:
            reconfiguration.check_add(voters, change == "learner", lambda each: times[each])
    except MembershipError as error:
        return error.kind
    return ""


@pytest.mark.parametrize(
    ("change", "started", "connected_s", "refusal"),
    [
        ("voter", "s", (), ""),
        ("learner", "s", (), ""),
        ("voter", "ss", (LONG,), ""),
        ("voter", "ss", (SHORT,), "UNHEALTHY"),
        ("learner", "ss", (SHORT,), "UNHEALTHY"),
        ("voter", "sss", (LONG, AWAY), "UNHEALTHY"),  # three of four would be needed
        ("voter", "sssss", (LONG, LONG, LONG, AWAY), ""),
        ("learner", "sssss", (LONG, LONG, SHORT, AWAY), "UNHEALTHY"),
        ("voter", "s-", (LONG,), "MEMBER_NOT_ENOUGH_STARTED"),
        ("learner", "s-", (LONG,), ""),
        ("voter", "ss-", (LONG, LONG), "MEMBER_NOT_ENOUGH_STARTED"),
        ("promote", "s", (), ""),
        ("promote", "s-", (), ""),
        ("promote", "s--", (), "MEMBER_NOT_ENOUGH_STARTED"),
    ],
)
def test_who_may_join(change: str, started: str, connected_s: tuple[float, ...], refusal: str) -> None:
    assert _refusal(change, started, *connected_s) == refusal


@pytest.mark.parametrize(
    ("started", "connected_s", "node", "refusal"),
    [
        ("s", (), 1, "MEMBER_NOT_ENOUGH_STARTED"),  # nobody would be left
        ("sss", (LONG, LONG), 1, ""),
        ("sss", (LONG, LONG), 2, ""),
        ("sss", (LONG, SHORT), 2, "UNHEALTHY"),
        ("sss", (LONG, SHORT), 3, "UNHEALTHY"),  # it is there, and may be needed
        ("sss", (LONG, AWAY), 3, ""),
        ("sss", (LONG, AWAY), 2, "UNHEALTHY"),
        ("s--", (AWAY, AWAY), 3, "MEMBER_NOT_ENOUGH_STARTED"),
        ("ss", (LONG,), 77, ""),  # a stranger: that is said later
    ],
)
def test_who_may_go(started: str, connected_s: tuple[float, ...], node: int, refusal: str) -> None:
    assert _refusal("remove", started, *connected_s, node=node) == refusal
