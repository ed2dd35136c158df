"""Pure: who owns whom, by uid (upstream's graph_builder).

Nodes are objects seen by the monitors. An owner that was never seen is simply absent. The server is then asked whether
it exists, because the monitors may not have reported it yet.
"""

from collections.abc import Iterable
from dataclasses import dataclass

from kubette.apimachinery import k8s, meta
from kubette.client.resources import Resource


@dataclass(slots=True)
class Node:
    """One object: where to find it, whom it belongs to, and how it is being deleted."""

    resource: Resource
    namespace: str
    name: str
    uid: str
    owners: tuple[k8s.OwnerReference, ...]
    deleting: bool
    foreground: bool  # waits for its dependents
    orphaning: bool  # will orphan its dependents

    @property
    def owner_uids(self) -> tuple[str, ...]:
        return tuple(o["uid"] for o in self.owners)

    def is_meant_by(self, reference: k8s.OwnerReference, namespace: str) -> bool:
        """Return whether the reference's kind and name match too. Its uid may have been copied from another object."""
        group = reference["apiVersion"].rpartition("/")[0]
        there = self.namespace in ("", namespace)
        return there and (self.resource.group, self.resource.kind, self.name) == (
            group,
            reference["kind"],
            reference["name"],
        )

    def blocks(self, owner_uid: str) -> bool:
        """Return whether the owner's foreground deletion waits for this object."""
        return any(o["uid"] == owner_uid and o.get("blockOwnerDeletion") for o in self.owners)


def node_of(resource: Resource, obj: k8s.KubeObject) -> Node:
    deleting = meta.is_being_deleted(obj)
    finalizers = meta.finalizers(obj)
    return Node(
        resource,
        meta.namespace(obj),
        meta.name(obj),
        meta.uid(obj),
        tuple(meta.owner_references(obj)),
        deleting,
        deleting and meta.DELETE_DEPENDENTS in finalizers,
        deleting and meta.ORPHAN_DEPENDENTS in finalizers,
    )


class Graph:
    """Holds the nodes and the reverse edges. Every change returns the uids that must be checked."""

    def __init__(self) -> None:
        self._nodes: dict[str, Node] = {}
        self._dependents: dict[str, dict[str, None]] = {}

    def __len__(self) -> int:
        return len(self._nodes)

    def get(self, uid: str) -> Node | None:
        return self._nodes.get(uid)

    def dependents(self, uid: str) -> list[Node]:
        return [self._nodes[u] for u in self._dependents.get(uid, ())]

    def put(self, node: Node) -> list[str]:
        """Add or update an object, and return the uids to check."""
        old = self._nodes.get(node.uid)
        self._nodes[node.uid] = node
        before = set(old.owner_uids) if old is not None else set()
        after = set(node.owner_uids)
        for uid in sorted(before - after):
            self._unlink(uid, node.uid)
        for uid in sorted(after - before):
            self._dependents.setdefault(uid, {})[node.uid] = None
        attention: list[str] = []
        # A waiting owner may now have one blocker less, or one more to wait for.
        attention += [uid for uid in sorted(before | after) if uid in self._nodes and self._nodes[uid].foreground]
        if node.foreground and (old is None or not old.foreground):
            attention += [d.uid for d in self.dependents(node.uid)]
        # Check the object if one of its owners is unknown, or if a deletion waits for a finalizer.
        if not self.knows_owners(node) or node.foreground or node.orphaning or self._has_foreground_owner(node):
            attention.append(node.uid)
        return list(dict.fromkeys(attention))

    def knows_owners(self, node: Node) -> bool:
        """Return whether each of the node's owners has been seen, and matches its reference."""
        owners = [(reference, self._nodes.get(reference["uid"])) for reference in node.owners]
        return all(owner is not None and owner.is_meant_by(reference, node.namespace) for reference, owner in owners)

    def misplaced_owners(self, node: Node) -> list[k8s.OwnerReference]:
        """Return its references to owners that exist, but in a namespace that it cannot refer to."""
        known = [(reference, self._nodes.get(reference["uid"])) for reference in node.owners]
        return [
            reference for reference, owner in known if owner is not None and owner.namespace not in ("", node.namespace)
        ]

    def _has_foreground_owner(self, node: Node) -> bool:
        return any(uid in self._nodes and self._nodes[uid].foreground for uid in node.owner_uids)

    def remove(self, uid: str) -> list[str]:
        """Remove an object, and return the uids of its dependents and of the owners that waited for it."""
        node = self._nodes.pop(uid, None)
        if node is None:
            return []
        for owner in node.owner_uids:
            self._unlink(owner, uid)
        waiting = [o for o in node.owner_uids if o in self._nodes and self._nodes[o].foreground]
        return [d.uid for d in self.dependents(uid)] + waiting

    def _unlink(self, owner: str, dependent: str) -> None:
        found = self._dependents.get(owner)
        if found is not None:
            found.pop(dependent, None)
            if not found:
                del self._dependents[owner]

    def blocking(self, uid: str) -> list[Node]:
        """Return the dependents an owner in foreground deletion waits for."""
        return [d for d in self.dependents(uid) if d.blocks(uid)]

    def uids(self) -> Iterable[str]:
        return list(self._nodes)
