"""Stories about another cluster's data in etcd."""

from dataclasses import replace
from typing import Any

from kubette.tools.doctor.facts import Facts
from kubette.tools.snapshots.origin import Origin, Restored
from unit.tools.doctor.breaks import Break, both, changed, listed, without_api
from unit.tools.doctor.healthy import node

PREVIOUS = "controlplane:/var/lib/etcd-before-7"


def restored(**changes: Any) -> Break:
    record = replace(Restored("theirs", Origin.FOREIGN, "/prod.db", PREVIOUS), **changes)
    return lambda facts: replace(facts, restored=(record,))


def with_unknown_ca(facts: Facts) -> Facts:
    return replace(facts, client_authorities=("their key",))


THEIR_UID = changed("namespaces", "kube-system", lambda one: {**one, "metadata": {**one["metadata"], "uid": "theirs"}})
OTHER_NODES = listed("nodes", node("server1"), keep=False)
BY_KUBETTE = both(restored(), THEIR_UID)
BY_HAND = both(with_unknown_ca, OTHER_NODES)

STORIES: list[tuple[str, Break, str]] = [
    ("etcd-foreign-data", BY_KUBETTE, PREVIOUS),
    ("etcd-foreign-data", both(restored(), without_api), "the last restore gave it another cluster's data"),
    ("etcd-foreign-data", BY_HAND, "runs its pods with its Secrets"),
]

HARMLESS: list[Break] = [
    restored(),  # The user has gone back to the previous directory.
    both(restored(origin=Origin.UNKNOWN), THEIR_UID),
    with_unknown_ca,  # The CA has been rotated.
]
