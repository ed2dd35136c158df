"""Pure: what may change in the pod template of a Job. The template is fixed unless the Job is suspended."""

from kubette.api.pod_spec.container_lists import ContainerList
from kubette.api.validation.walk import Field
from kubette.apimachinery import field_errors, go_structs, k8s, meta
from kubette.apimachinery.field_errors import FieldError
from kubette.apimachinery.validation import copy
from kubette.kube_apiserver.kinds.strategy import restore
from kubette.stdx.mappings import get_in

# MutablePodResourcesForSuspendedJobs and MutableSchedulingDirectivesForSuspendedJobs are on.
_MUTABLE_RESOURCES_SINCE_MINOR = 36


def validate_change(template: Field, old_job: k8s.Job, minor: int) -> list[FieldError]:
    old = get_in(old_job, "spec", "template") or {}
    # What may change is put back in a copy, so any difference that remains is forbidden.
    new = copy(template.value or {})
    is_mutable = _is_mutable(old_job, minor)
    if is_mutable:
        _restore_scheduling_directives(new, old)
    if is_mutable and minor >= _MUTABLE_RESOURCES_SINCE_MINOR:
        old_pod = old.get("spec") or {}
        _restore_resources(new["spec"], old_pod)
        is_same = go_structs.same(new["spec"], old_pod, "core.PodSpec")
        return [] if is_same else template["spec"].invalid(field_errors.IMMUTABLE)
    is_same = go_structs.same(new, old, "core.PodTemplateSpec")
    return [] if is_same else template.invalid(field_errors.IMMUTABLE)


def _is_mutable(job: k8s.Job, minor: int) -> bool:
    if not get_in(job, "spec", "suspend"):
        return False
    status = job.get("status") or {}
    never_started = not status.get("startTime")
    if minor < _MUTABLE_RESOURCES_SINCE_MINOR:
        return never_started
    if status.get("active"):
        return False
    return never_started or meta.is_condition_true(job, "Suspended")


def _restore_scheduling_directives(template: k8s.PodTemplateSpec, old: k8s.PodTemplateSpec) -> None:
    pod = template.setdefault("spec", {})
    old_pod = old.get("spec") or {}
    for name in ("nodeSelector", "tolerations", "schedulingGates"):
        restore(pod, old_pod, name)
    if _affinity_to_pods(pod) == _affinity_to_pods(old_pod):
        restore(pod, old_pod, "affinity")
    for name in ("labels", "annotations"):
        restore(template.setdefault("metadata", {}), old.get("metadata") or {}, name)


def _affinity_to_pods(pod: k8s.PodSpec) -> dict[str, object]:
    affinity = pod.get("affinity") or {}
    return {name: value for name, value in affinity.items() if name != "nodeAffinity"}


def _restore_resources(pod: k8s.PodSpec, old_pod: k8s.PodSpec) -> None:
    group: ContainerList
    for group in ("containers", "initContainers"):
        for container, old in zip(pod.get(group) or [], old_pod.get(group) or [], strict=False):
            restore(container, old, "resources")
