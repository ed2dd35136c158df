"""Pure: what several conditions need to know about a pod, and how they name it."""

from collections.abc import Iterator

from kubette.api import pod_containers
from kubette.apimachinery import k8s, meta, selectors
from kubette.client import resources
from kubette.stdx.mappings import get_in
from kubette.tools.doctor import reading
from kubette.tools.doctor.commands import ref
from kubette.tools.doctor.facts import Facts


def where(pod: k8s.Pod) -> str:
    return str(ref("pod", pod))


def describe(pod: k8s.Pod) -> str:
    return ref("pod", pod).describe()


def owner_uid(obj: k8s.KubeObject) -> str:
    """Return the UID of an object's controller, or its own if it has none."""
    owner = meta.controller_of(obj)
    return owner["uid"] if owner else meta.uid(obj)


def is_active(pod: k8s.Pod) -> bool:
    return get_in(pod, "status", "phase") not in ("Succeeded", "Failed") and not meta.is_being_deleted(pod)


def is_serving(pod: k8s.Pod) -> bool:
    return is_active(pod) and meta.is_condition_true(pod, "Ready")


def is_addon(pod: k8s.Pod) -> bool:
    """Return whether a pod seems to serve the cluster, as a network plugin or an operator does."""
    has_own_account = get_in(pod, "spec", "serviceAccountName") not in (None, "default")
    return has_own_account or meta.namespace(pod).startswith("kube-") or meta.namespace(pod).endswith("-system")


def reported(facts: Facts) -> list[k8s.Pod]:
    """Return the pods that should be running, except those whose status is old because their kubelet is silent."""
    nodes = facts.all(resources.NODES)
    silent = {meta.name(node) for node in nodes if reading.condition(node, "Ready").get("status") == "Unknown"}
    return [pod for pod in facts.all(resources.PODS) if is_active(pod) and pod["spec"].get("nodeName") not in silent]


def containers(facts: Facts) -> Iterator[tuple[k8s.Pod, k8s.ContainerStatus]]:
    for pod in reported(facts):
        for status in reading.container_statuses(pod):
            yield pod, status


def port_number(pod: k8s.Pod, port: int | str) -> int | None:
    """Return the number of a port that may be given by its name."""
    if isinstance(port, int):
        return port
    return next((each["containerPort"] for each in reading.declared_ports([pod]) if each.get("name") == port), None)


def container_of(pod: k8s.Pod, status: k8s.ContainerStatus) -> k8s.Container:
    containers = pod_containers.without_ephemeral(pod["spec"])
    return next((each for each in containers if each.get("name") == status["name"]), k8s.Container())


def is_selected(pod: k8s.Pod, owner: k8s.KubeObject, selector: k8s.LabelSelector) -> bool:
    """Return whether the selector of a namespaced object matches the pod."""
    is_near = meta.namespace(owner) == meta.namespace(pod)
    return is_near and selectors.from_label_selector(selector).matches(meta.labels(pod))


def scheduler_says(pod: k8s.Pod) -> str:
    return reading.condition(pod, "PodScheduled").get("message") or ""


def policies(facts: Facts, pod: k8s.Pod, direction: str) -> list[k8s.NetworkPolicy]:
    """Return the network policies that limit a pod's `Ingress` or `Egress`."""
    if pod["spec"].get("hostNetwork"):
        return []
    every = facts.all(resources.NETWORKPOLICIES)
    limiting = [one for one in every if direction in (get_in(one, "spec", "policyTypes") or ())]
    return [one for one in limiting if is_selected(pod, one, one["spec"].get("podSelector") or {})]
