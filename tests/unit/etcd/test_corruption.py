"""Whose data is taken for corrupt."""

from dataclasses import replace

from kubette.etcd.peers.corruption import KeysHash, suspects

OWN = KeysHash(member=1, hash=11, revision=60, compacted=20, current=60)
SAME = replace(OWN, member=2)


def test_a_follower_may_have_compacted_what_the_leader_has_by_now() -> None:
    """A compaction came between the leader's hash and the follower's."""
    later = replace(SAME, hash=22, compacted=40, current=61)
    assert suspects(OWN, current=61, compacted=40, others=[SAME, later]) == []
    assert suspects(OWN, current=61, compacted=20, others=[SAME, later]) == [2]
    assert suspects(OWN, current=60, compacted=40, others=[SAME, later]) == [2]


def test_at_the_same_compaction_hashes_are_the_same() -> None:
    assert suspects(OWN, current=60, compacted=40, others=[replace(SAME, hash=22)]) == [2]
