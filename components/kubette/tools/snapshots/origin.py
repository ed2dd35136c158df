"""Pure: decides whether a snapshot is of this cluster, and words the refusal if it may not be.

No single sign is enough. The UID of kube-system changes when etcd starts empty, and it becomes the other cluster's once
that cluster's snapshot has been restored. A CA can be rotated, and a fork's machines have new IDs. The names of nodes
are the same in all of kubette's clusters. So the CAs and the machines' IDs count first, because they are on the
machines' disks. One of the machines' IDs makes a snapshot this cluster's, and so does a CA unless the nodes differ.
"""

from dataclasses import dataclass
from enum import StrEnum

from kubette.api import caveats
from kubette.stdx import shell_quoting
from kubette.stdx.printable import printable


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


def decide(snapshot: Marks, cluster: Marks) -> Origin:
    """Return whose snapshot it is. The cluster's `uid` is from its etcd, and its other marks are from its machines."""
    is_in_etcd = bool(snapshot.uid) and snapshot.uid == cluster.uid
    has_other_nodes = bool(snapshot.nodes) and snapshot.nodes.isdisjoint(cluster.nodes)
    has_other_machines = bool(snapshot.machine_ids and cluster.machine_ids)
    if snapshot.machine_ids & cluster.machine_ids:
        return Origin.OWN
    if snapshot.authorities & cluster.authorities:
        # A fork has this cluster's CAs and UID, and so have the real servers that took over an export.
        may_be_descendant = bool(cluster.nodes) and (has_other_nodes or has_other_machines)
        return Origin.UNKNOWN if may_be_descendant else Origin.OWN
    if has_other_nodes:
        return Origin.FOREIGN
    has_other_authorities = bool(snapshot.authorities and cluster.authorities)
    if is_in_etcd:
        # Either a fork has rotated all its CAs, or another cluster's snapshot was restored by hand.
        return Origin.UNKNOWN if has_other_machines and has_other_authorities else Origin.OWN
    # Without nodes or an etcd to compare with, other CAs may only have been rotated.
    if has_other_authorities and (has_other_machines or cluster.uid):
        return Origin.FOREIGN
    return Origin.UNKNOWN


def refusal(origin: Origin, file: str, snapshot: Marks) -> str:
    """Return the error for a snapshot that is not known to be this cluster's."""
    whose = "it is a snapshot of another cluster"
    if origin is Origin.UNKNOWN:
        whose = f"kubette cannot tell whether {whose}"
    nodes = caveats.abridged(sorted(snapshot.nodes))
    lines = [
        f"cannot restore {file}: {whose}." + (f" Its nodes are {nodes}." if nodes else ""),
        "This cluster would run its pods with its Secrets, and call its webhooks. Nothing was changed.",
        "To look at the snapshot safely, make a copy that runs and calls nothing:",
        f"  {shell_quoting.command('kubette up', flags=['--name', 'copy', '--from', file])}",
        "To run those pods here, as with the backup of a cluster that you have purged, add --allow-foreign.",
    ]
    return printable(*lines)
