"""Pure: decides whether a snapshot is of this cluster, and words the warning if it may not be.

No single sign is enough. The UID of kube-system changes when etcd starts empty, and it becomes the other cluster's once
that cluster's snapshot has been restored. A CA can be rotated, and a fork's machines have new IDs. The names of nodes
are the same in all of kubette's clusters. So the CAs and the machines' IDs count first, because they are on the
machines' disks, and any one of them that is also in the snapshot makes it this cluster's.

Within seconds of a restore, the control plane writes its own CAs into the restored data, and kubelets write their IDs.
A backup of that data would look like this cluster's. So each restore of other data is remembered as a `Restored`.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from enum import StrEnum

from kubette.api import caveats
from kubette.stdx import shell_quoting
from kubette.stdx.printable import one_line

HISTORY = "/var/lib/kubette/foreign-restores.json"  # On etcd's machines, it lists each `Restored`.


class Origin(StrEnum):
    OWN = "own"
    FOREIGN = "foreign"
    UNKNOWN = "unknown"


@dataclass(frozen=True, slots=True)
class Marks:
    """What tells one cluster from another. A field is empty if it could not be read.

    `uid` is that of the namespace kube-system, or a digest of that namespace if it is encrypted. `authorities` has the
    fingerprints of the CAs' public keys, which outlast a renewal.
    """

    uid: str = ""
    authorities: frozenset[str] = frozenset()
    nodes: frozenset[str] = frozenset()
    machine_ids: frozenset[str] = frozenset()


@dataclass(frozen=True, slots=True)
class Restored:
    """A restored snapshot that was not known to be this cluster's. `previous` says where the data before it is."""

    uid: str
    origin: Origin
    file: str
    previous: str
    is_latest: bool = True  # No other restore has followed it.


def decide(snapshot: Marks, cluster: Marks, restored: Sequence[Restored] = ()) -> Origin:
    """Return whose snapshot it is. The cluster's `uid` is from its etcd, and its other marks are from its machines."""
    for earlier in restored:
        if snapshot.uid and earlier.uid == snapshot.uid:
            return earlier.origin
    is_in_etcd = bool(snapshot.uid) and snapshot.uid == cluster.uid
    has_other_nodes = bool(snapshot.nodes) and snapshot.nodes.isdisjoint(cluster.nodes)
    if snapshot.machine_ids & cluster.machine_ids:
        return Origin.OWN
    if snapshot.authorities & cluster.authorities:
        # Two clusters can share a CA, as after `kubette export`.
        return Origin.UNKNOWN if has_other_nodes and not is_in_etcd else Origin.OWN
    if has_other_nodes:
        return Origin.FOREIGN
    has_other_machines = bool(snapshot.machine_ids and cluster.machine_ids)
    has_other_authorities = bool(snapshot.authorities and cluster.authorities)
    if is_in_etcd:
        # Either a fork has rotated all its CAs, or another cluster's snapshot was restored by hand.
        return Origin.UNKNOWN if has_other_machines and has_other_authorities else Origin.OWN
    # Without nodes or an etcd to compare with, other CAs may only have been rotated.
    if has_other_authorities and (has_other_machines or cluster.uid):
        return Origin.FOREIGN
    return Origin.UNKNOWN


def warning(origin: Origin, file: str, snapshot: Marks) -> str:
    """Return the warning about a snapshot that is not known to be this cluster's."""
    whose = f"{one_line(file)} is a snapshot of another cluster"
    if origin is Origin.UNKNOWN:
        whose = f"kubette cannot tell whether {whose}"
    nodes = one_line(caveats.abridged(sorted(snapshot.nodes)))
    lines = [
        f"warning: {whose}." + (f" Its nodes are {nodes}." if nodes else ""),
        "If you restore another cluster's snapshot, this cluster's nodes will run its pods with its Secrets.",
        "The API server will call its webhooks. Both can reach the systems that the other cluster uses.",
        "To look at the snapshot safely, make a copy that runs and calls nothing:",
        f"  {shell_quoting.command('kubette up', flags=['--name', 'copy', '--from', file])}",
    ]
    return "\n".join(lines)


def question(origin: Origin, cluster: str) -> str:
    """Return the question that is asked before a restore."""
    if origin is Origin.FOREIGN:
        return f'Restore another cluster\'s snapshot into cluster "{cluster}", and run its pods with its Secrets?'
    if origin is Origin.UNKNOWN:
        return f'Restore cluster "{cluster}" from a snapshot that may be another cluster\'s?'
    return f'Restore cluster "{cluster}"?'
