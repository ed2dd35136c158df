"""Pure: whether a DaemonSet's pod belongs on a node, and the pod itself (daemon_controller.go, daemonset_util.go)."""

from kubette.api import node_selectors, taints
from kubette.apimachinery import k8s, meta
from kubette.kube_controller_manager import objects, pods, revisions
from kubette.kube_controller_manager.objects import spec
from kubette.stdx.mappings import get_in

TEMPLATE_GENERATION = "deprecated.daemonset.template.generation"
_NODE = "node.kubernetes.io/"


def tolerations(template_spec: k8s.PodSpec) -> list[k8s.Toleration]:
    """Return the template's tolerations and those that every daemon gets, so that it also runs on unhealthy nodes."""
    found = list(template_spec.get("tolerations") or [])
    wanted = [(_NODE + "not-ready", "NoExecute"), (_NODE + "unreachable", "NoExecute")]
    wanted += [(_NODE + k, "NoSchedule") for k in ("disk-pressure", "memory-pressure", "pid-pressure", "unschedulable")]
    if template_spec.get("hostNetwork"):
        wanted.append((_NODE + "network-unavailable", "NoSchedule"))
    for key, effect in wanted:
        one: k8s.Toleration = {"key": key, "operator": "Exists", "effect": effect}
        # One that differs only in `tolerationSeconds` is replaced: a daemon is never evicted for these taints.
        found = [one if one.items() <= old.items() else old for old in found]
        if one not in found:
            found.append(one)
    return found


def _tolerated(taint: k8s.Taint, found: list[k8s.Toleration]) -> bool:
    return any(taints.toleration_matches(toleration, taint) for toleration in found)


def fits_affinity(template_spec: k8s.PodSpec, node: k8s.Node) -> bool:
    """Return whether the node satisfies the template's nodeName, nodeSelector and required node affinity."""
    if template_spec.get("nodeName") and template_spec["nodeName"] != meta.name(node):
        return False
    return node_selectors.required_matches({"spec": template_spec}, meta.labels(node), meta.name(node))


def should_run(daemon_set: k8s.DaemonSet, node: k8s.Node) -> tuple[bool, bool]:
    """Return whether a pod should be started on the node, and whether an existing one may stay."""
    template_spec = objects.spec(daemon_set)["template"]["spec"]
    if not fits_affinity(template_spec, node):
        return False, False
    found = tolerations(template_spec)
    untolerated = {t.get("effect") for t in spec(node).get("taints") or [] if not _tolerated(t, found)}
    if "NoExecute" in untolerated:
        return False, False
    return "NoSchedule" not in untolerated, True


def node_of(pod: k8s.Pod) -> str:
    """Return the node of a daemon pod. Until the scheduler binds the pod, its affinity names that node."""
    if spec(pod).get("nodeName"):
        return spec(pod)["nodeName"]
    affinity = get_in(spec(pod), "affinity", "nodeAffinity", "requiredDuringSchedulingIgnoredDuringExecution") or {}
    for term in affinity.get("nodeSelectorTerms") or []:
        for one in term.get("matchFields") or []:
            if one.get("key") == "metadata.name" and one.get("operator") == "In" and len(one.get("values") or []) == 1:
                return str(one["values"][0])
    return ""


def _pinned(affinity: k8s.Affinity | None, node_name: str) -> k8s.Affinity:
    """Return an affinity that requires this node by name. The template's own requirements were already checked."""
    found = objects.copy(affinity or {})
    node_affinity = found.setdefault("nodeAffinity", {})
    field: k8s.NodeSelectorRequirement = {"key": "metadata.name", "operator": "In", "values": [node_name]}
    node_affinity["requiredDuringSchedulingIgnoredDuringExecution"] = {"nodeSelectorTerms": [{"matchFields": [field]}]}
    return found


def new_pod(daemon_set: k8s.DaemonSet, node_name: str, revision_hash: str) -> k8s.Pod:
    reference = meta.controller_reference(daemon_set, "apps/v1", "DaemonSet")
    pod = objects.copy(pods.from_template(objects.spec(daemon_set)["template"], reference, meta.name(daemon_set) + "-"))
    labels = pod["metadata"].setdefault("labels", {})
    generation = meta.annotations(daemon_set).get(TEMPLATE_GENERATION)
    if generation:
        labels["pod-template-generation"] = generation
    labels[revisions.HASH_LABEL] = revision_hash
    pod["spec"]["affinity"] = _pinned(pod["spec"].get("affinity"), node_name)
    pod["spec"]["tolerations"] = tolerations(pod["spec"])
    return pod


def is_updated(pod: k8s.Pod, daemon_set: k8s.DaemonSet, revision_hash: str) -> bool:
    """Return whether the pod has the current template. Very old pods show its generation instead of its hash."""
    labels = meta.labels(pod)
    generation = meta.annotations(daemon_set).get(TEMPLATE_GENERATION)
    by_generation = generation is not None and labels.get("pod-template-generation") == generation
    return by_generation or (bool(revision_hash) and labels.get(revisions.HASH_LABEL) == revision_hash)
