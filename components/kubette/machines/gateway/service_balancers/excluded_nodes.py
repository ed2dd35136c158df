"""Pure: which nodes the load balancers leave out (upstream: nodeIncludedPredicate)."""

from collections.abc import Iterable

from kubette.apimachinery import k8s, meta
from kubette.stdx import go_booleans

_EXCLUSION_LABEL = "node.kubernetes.io/exclude-from-external-load-balancers"
_CONTROL_PLANE_LABEL = "node-role.kubernetes.io/control-plane"


def excluded(nodes: Iterable[k8s.Node]) -> frozenset[str]:
    """Return the nodes that a label takes out of the load balancers.

    Unlike upstream, this keeps the control planes. kubeadm labels them all, but small clusters run their pods there.
    """
    names = set()
    for node in nodes:
        labels = meta.labels(node)
        if _CONTROL_PLANE_LABEL in labels or _EXCLUSION_LABEL not in labels:
            continue
        if go_booleans.WORDS.get(labels[_EXCLUSION_LABEL], True):
            names.add(meta.name(node))
    return frozenset(names)
