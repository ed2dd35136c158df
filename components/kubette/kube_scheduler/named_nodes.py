"""Pure: confines a pod to the nodes that its affinity names, as every pod of a DaemonSet is.

Counterpart upstream: the PreFilterResult of the plugin NodeAffinity. No filter is asked about the other nodes, so they
all get one reason.
"""

from kubette.apimachinery import k8s
from kubette.kube_scheduler.framework import Profile, Rejection, Snapshot, refused_everywhere, unresolvable
from kubette.stdx.mappings import get_in

_PLUGIN = "NodeAffinity"
_NOT_NAMED = unresolvable(f"node(s) didn't satisfy plugin(s) [{_PLUGIN}]").by(_PLUGIN)
_CONFLICT = unresolvable("pod affinity terms conflict").by(_PLUGIN)


def rejections(profile: Profile, pod: k8s.Pod, snapshot: Snapshot) -> dict[str, Rejection]:
    """Return the first rejection of each node that has one. Raises FitError if a pre-filter refuses the pod."""
    names = _names(pod)
    if names is None or not any(plugin.name == _PLUGIN for plugin in profile.filters):
        return profile.rejections(pod, snapshot, snapshot.nodes)
    if not names:
        raise refused_everywhere(_CONFLICT, snapshot)
    others = {node.name: _NOT_NAMED for node in snapshot.nodes if node.name not in names}
    return others | profile.rejections(pod, snapshot, [node for node in snapshot.nodes if node.name in names])


def _names(pod: k8s.Pod) -> set[str] | None:
    """Return the names that the required terms allow, or None if any name will do."""
    required = get_in(pod["spec"], "affinity", "nodeAffinity", "requiredDuringSchedulingIgnoredDuringExecution")
    terms = (required or {}).get("nodeSelectorTerms")
    if not terms:
        return None
    names: set[str] = set()
    for term in terms:
        # The API allows no field but the name.
        allowed = [
            set(field.get("values") or ()) for field in term.get("matchFields") or () if field["operator"] == "In"
        ]
        if not allowed:
            return None
        names |= set.intersection(*allowed)
    return names
