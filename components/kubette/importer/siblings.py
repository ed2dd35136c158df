"""Pure: decides what the new pods of one owner will be like, from the pods that it has in the original."""

from collections.abc import Sequence
from dataclasses import dataclass

from kubette.api import pod_containers
from kubette.api.copies import additions, signatures
from kubette.api.copies.record import Additions, Conduct, Model, Trouble
from kubette.apimachinery import codec, k8s, meta
from kubette.apimachinery.objects import Object
from kubette.importer import conduct
from kubette.stdx.mappings import get_in

# Pods that were created further apart than this may have met different circumstances.
_SAME_TIME_S = 10.0
# A start that took no time would let a budget release its next pod too early, and that pod would take the room that
# slower replacements get in the original. The slowest of those is a Job's, which comes after ten seconds.
_START_S_MAX = 10.0
_MUST_EXIST = ("Directory", "File", "Socket", "CharDevice", "BlockDevice")


@dataclass(frozen=True, slots=True)
class Sibling:
    """A pod that has shown what it does on a node."""

    pod: k8s.Pod
    conduct: Conduct
    is_healthy: bool

    @property
    def created(self) -> float:
        return conduct.moment(meta.creation_timestamp(self.pod))


def witnesses(pods: Sequence[k8s.Pod], now: float) -> list[Sibling]:
    """Return the pods that tell something about their workload, oldest first. Those that are only starting do not."""
    found = []
    for pod in pods:
        if not conduct.has_begun(pod) or conduct.is_finished(pod) or meta.is_being_deleted(pod):
            continue
        seen = conduct.of_live_pod(pod, now)
        if not conduct.is_being_created(pod, seen):
            found.append(Sibling(pod, seen, conduct.is_healthy(pod, seen)))
    if starts_s := [conduct.start_s(one.pod) for one in found if one.is_healthy and not conduct.has_flapped(one.pod)]:
        usual_s = max(starts_s)
        found = [
            one for one in found if one.is_healthy or not conduct.may_be_starting(one.pod, one.conduct, now, usual_s)
        ]
    return sorted(found, key=lambda one: one.created)


def finished_witness(pods: Sequence[k8s.Pod]) -> Sibling | None:
    """Return the newest of a Job's pods that has ended by itself."""
    ended = [pod for pod in pods if conduct.is_finished(pod) and conduct.has_begun(pod) and not _was_stopped(pod)]
    if not ended:
        return None
    pod = max(ended, key=meta.creation_timestamp)
    return Sibling(pod, conduct.of_finished_pod(pod), pod["status"]["phase"] == "Succeeded")


def _was_stopped(pod: k8s.Pod) -> bool:
    return bool(pod["status"].get("reason")) or meta.is_condition_true(pod, "DisruptionTarget")


def likeliest(siblings: Sequence[Sibling]) -> Sibling | None:
    """Return the sibling that a new pod takes after.

    That is a healthy one, unless a later one fails. Then something may have broken that only new pods need.
    """
    healthy = [one for one in siblings if one.is_healthy]
    if healthy and siblings[-1].created - healthy[-1].created <= _SAME_TIME_S:
        return healthy[-1]
    return siblings[-1] if siblings else None


def model(owner: Object | None, pods: Sequence[k8s.Pod], chosen: Sibling | None) -> Model:
    """Return the model for new pods of `owner` that take after `chosen`. `pods` are all that the owner has."""
    template = get_in(owner, "spec", "template") if owner else None
    current = [pod for pod in pods if owner and template and _is_current(pod, owner)]
    made: Model = {}
    if owner and template and current:
        made["additions"] = additions.found_in(template, _admitted_alike(current), _may_have_changed(owner))
    if chosen:
        is_of_template = any(pod is chosen.pod for pod in current)
        planned = _new_spec(template, made["additions"]) if template and is_of_template else {}
        made["conduct"] = _signed(chosen.conduct, chosen.pod["spec"], planned)
    made["startsIn"] = _starts_in_s(pods)
    made["doubts"] = _doubts(made, pods, chosen, is_untried=bool(template) and not current)
    return made


def _admitted_alike(pods: Sequence[k8s.Pod]) -> list[k8s.Pod]:
    """Return the pods that have met today's webhooks, newest first.

    An older pod with other containers or resources than the newest has not, and would hide a sidecar that is new.
    """
    ordered = sorted(pods, key=meta.creation_timestamp, reverse=True)
    since = conduct.moment(meta.creation_timestamp(ordered[0])) - _SAME_TIME_S
    sizes = _sizes(ordered[0])
    return [pod for pod in ordered if _sizes(pod) == sizes or conduct.moment(meta.creation_timestamp(pod)) >= since]


def _sizes(pod: k8s.Pod) -> dict[str, object]:
    return {one["name"]: one.get("resources") for one in pod_containers.without_ephemeral(pod["spec"])}


def _may_have_changed(owner: Object) -> bool:
    """Return whether an owner's template may be newer than its pods, although they carry no revision that says so."""
    keeps_old_pods = owner["kind"] in ("ReplicaSet", "ReplicationController") and not meta.controller_of(owner)
    return keeps_old_pods and owner["metadata"].get("generation", 1) > 1


def _new_spec(template: k8s.PodTemplateSpec, added: Additions) -> k8s.PodSpec:
    pod: k8s.Pod = {"metadata": {}, "spec": codec.clone(template["spec"])}
    additions.apply(added, pod)
    return pod["spec"]


def _starts_in_s(pods: Sequence[k8s.Pod]) -> float:
    """Return how long the quickest sibling took to start, apart from the delay of its probes."""
    ready = [pod for pod in pods if meta.is_condition_true(pod, "Ready")]
    quickest_s = min((conduct.start_s(pod) - conduct.probe_delay_s(pod) for pod in ready), default=0.0)
    return min(max(quickest_s, 0.0), _START_S_MAX)


def _is_current(pod: k8s.Pod, owner: Object) -> bool:
    """Return whether a pod was made from the template that its owner has now."""
    labels = meta.labels(pod)
    if owner["kind"] == "StatefulSet":
        revision = get_in(owner, "status", "updateRevision")
        return revision in (None, labels.get("controller-revision-hash"))
    if owner["kind"] == "DaemonSet":
        generation = meta.annotations(owner).get("deprecated.daemonset.template.generation")
        return generation in (None, labels.get("pod-template-generation"))
    return True


def _signed(seen: Conduct, spec: k8s.PodSpec, planned: k8s.PodSpec) -> Conduct:
    """Tie each trouble to its container as a new pod will have it, which may differ from the sibling's."""
    if not seen.get("troubles"):
        return seen
    containers = {one["name"]: one for one in pod_containers.without_ephemeral(spec)}
    containers |= {one["name"]: one for one in pod_containers.without_ephemeral(planned)}
    troubles: dict[str, Trouble] = {}
    for name, trouble in seen["troubles"].items():
        if name in containers:
            troubles[name] = trouble | {"signature": signatures.of(containers[name])}
    return seen | {"troubles": troubles}


def _doubts(made: Model, pods: Sequence[k8s.Pod], chosen: Sibling | None, is_untried: bool) -> list[str]:
    doubts = []
    if added := additions.described(made.get("additions", {})):
        doubts.append(f"New pods get {', '.join(added)}, because their siblings have that.")
    if chosen is None or is_untried:
        doubts.append("No pod of this template has started in the original, so new pods are assumed to work.")
    if chosen is None:
        return doubts
    name = meta.name(chosen.pod)
    if not chosen.is_healthy:
        doubts.append(f"New pods fail in the way that {name} does.")
    elif any(_is_unready(pod) for pod in pods):
        doubts.append(f"New pods work like {name}, although some of its siblings are not ready.")
    if gates := chosen.conduct.get("openGates"):
        doubts.append(f"Their readiness gate {', '.join(gates)} opens at once, although no operator runs here.")
    return doubts + needs_of_node(chosen.pod)


def _is_unready(pod: k8s.Pod) -> bool:
    is_live = conduct.has_begun(pod) and not conduct.is_finished(pod) and not meta.is_being_deleted(pod)
    return is_live and not meta.is_condition_true(pod, "Ready")


def needs_of_node(pod: k8s.Pod) -> list[str]:
    """Say what a pod needs of its node that no object describes."""
    needs = []
    for container in pod_containers.without_ephemeral(pod["spec"]):
        if container.get("imagePullPolicy") == "Never":
            needs.append(f"Every node is assumed to have the image {container.get('image')}, which is never pulled.")
    for volume in pod["spec"].get("volumes") or ():
        if get_in(volume, "hostPath", "type") in _MUST_EXIST:
            needs.append(f"Every node is assumed to have the path {volume['hostPath'].get('path')}.")
    return needs
