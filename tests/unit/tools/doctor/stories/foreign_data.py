"""Stories about another cluster's data in etcd."""

from dataclasses import replace

from kubette.tools.doctor.facts import Facts
from unit.tools.doctor.breaks import Break, both, listed
from unit.tools.doctor.healthy import node


def with_unknown_ca(facts: Facts) -> Facts:
    return replace(facts, client_authorities=("their key",))


OTHER_NODES = listed("nodes", node("server1"), keep=False)
BY_HAND = both(with_unknown_ca, OTHER_NODES)

STORIES: list[tuple[str, Break, str]] = [
    ("etcd-foreign-data", BY_HAND, "runs its pods with its Secrets"),
]

HARMLESS: list[Break] = [
    with_unknown_ca,  # The CA has been rotated.
]
