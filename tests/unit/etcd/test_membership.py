"""Changes of the members, checked and applied as upstream does: members of both makes must agree on who votes."""

import pytest

from kubette.etcd.state.membership import Member, Membership, MembershipError, promotion_context, to_json
from kubette.raft.messages import ConfChange, ConfChangeType

VOTER = Member(1, ("http://one:2380",), "one")
LEARNER = Member(2, ("http://two:2380",), "two", is_learner=True)


def members(version: str = "") -> Membership:
    return Membership({1: VOTER, 2: LEARNER}, {4: None}, version)


@pytest.mark.parametrize(
    ("node", "refusal"),
    [(1, "MEMBER_NOT_LEARNER"), (2, ""), (3, "MEMBER_NOT_FOUND"), (4, "MEMBER_NOT_FOUND")],
    ids=["voter", "learner", "unknown", "gone"],
)
def test_only_a_learner_can_be_promoted(node: int, refusal: str) -> None:
    change, context = (
        ConfChange(((ConfChangeType.ADD_NODE, node),)),
        promotion_context(Member(node, ("http://new:2380",))),
    )
    said = ""
    try:
        members().check_change(change, context)
    except MembershipError as error:
        said = error.kind
    assert said == refusal


@pytest.mark.parametrize(("version", "stays"), [("3.4.0", False), ("3.5.0", True), ("3.6.0", True), ("", True)])
def test_a_learner_whose_urls_are_updated_stays_one_but_in_the_eyes_of_etcd_3_4(version: str, stays: bool) -> None:
    change, moved = ConfChange(((ConfChangeType.UPDATE_NODE, 2),)), Member(2, ("http://moved:2380",))
    found = members(version)
    found.apply_change(change, to_json(moved))
    assert found.members[2] == Member(2, moved.peer_urls, "two", is_learner=stays)
    found = members(version)
    found.apply_change(change, to_json(Member(2, moved.peer_urls, is_learner=True)))
    assert found.members[2].is_learner
