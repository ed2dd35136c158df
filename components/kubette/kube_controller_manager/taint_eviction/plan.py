"""Pure: how long a pod may stay on a node with these NoExecute taints."""

import math
from collections.abc import Iterable, Sequence
from typing import cast

from kubette.api.taints import toleration_matches
from kubette.apimachinery import k8s, meta, timestamps
from kubette.stdx.mappings import get_in

# The API server gives this default to pods without their own toleration (DefaultTolerationSeconds).
DEFAULT_TOLERATION_S = 300.0
OF_LOST_NODES = ("node.kubernetes.io/not-ready", "node.kubernetes.io/unreachable")


def no_execute(taints: Sequence[k8s.Taint]) -> list[k8s.Taint]:
    return [t for t in taints if t.get("effect") == "NoExecute"]


def tolerates(toleration: k8s.Toleration, taint: k8s.Taint) -> bool:
    """Return whether a toleration matches a taint (upstream's ToleratesTaint).

    The effect and the key must match, and so must the value unless the operator is Exists. An empty key with Exists
    tolerates all taints.
    """
    return toleration_matches(toleration, taint)


def stay_s(taints: Sequence[k8s.Taint], tolerations: Sequence[k8s.Toleration]) -> float | None:
    """Return the shortest tolerationSeconds that applies: 0 if a taint is not tolerated, and None for no limit."""
    used: list[k8s.Toleration] = []
    for taint in taints:
        # Only the first toleration that matches counts, even if a later one is shorter.
        matching = next((t for t in tolerations if tolerates(t, taint)), None)
        if matching is None:
            return 0.0
        used.append(matching)
    limits = [max(0.0, float(t["tolerationSeconds"])) for t in used if t.get("tolerationSeconds") is not None]
    return min(limits) if limits else None


def unwelcome_since(pod: k8s.Pod, taints: Sequence[k8s.Taint], wall: float) -> float:
    """Return when the pod first met one of the taints, by the objects' timestamps. Without those, return `wall`."""
    added = min((timestamps.parse_time(t["timeAdded"]) for t in taints if t.get("timeAdded")), default=wall)
    placed = (meta.condition(pod, "PodScheduled") or {}).get("lastTransitionTime") or meta.creation_timestamp(pod)
    return min(wall, max(added, timestamps.parse_time(placed))) if placed else wall


def oldest_heartbeat(nodes: Iterable[k8s.Node], leases: Iterable[k8s.Lease]) -> float:
    """Return the time of the oldest Lease among the nodes that are not known to be lost."""
    trusted = {meta.name(node) for node in nodes if not _is_lost(node)}
    renewals = [get_in(lease, "spec", "renewTime") for lease in leases if meta.name(lease) in trusted]
    return min(map(timestamps.parse_time, filter(None, renewals)), default=math.inf)


def _is_lost(node: k8s.Node) -> bool:
    return any(taint["key"] in OF_LOST_NODES for taint in get_in(node, "spec", "taints") or ())


def with_timeout(tolerations: Sequence[k8s.Toleration], timeout_s: float) -> Sequence[k8s.Toleration]:
    """Apply --pod-eviction-timeout, which is older than tolerations, to the default tolerations for lost nodes."""
    if timeout_s == DEFAULT_TOLERATION_S:
        return tolerations
    seconds = cast(int, timeout_s)  # These copies are never stored, so the flag keeps its fraction.
    return [{**one, "tolerationSeconds": seconds} if _is_default(one) else one for one in tolerations]


def _is_default(toleration: k8s.Toleration) -> bool:
    return toleration.get("key") in OF_LOST_NODES and toleration.get("tolerationSeconds") == DEFAULT_TOLERATION_S
