"""Pure: what `pods/resize` may change: the CPU and memory of containers and of the pod, within the pod's QoS class."""

from typing import Literal

from kubette.api import qos
from kubette.api.changes import Change
from kubette.api.pod_spec.container_lists import ContainerList
from kubette.api.validation.walk import Field
from kubette.apimachinery import go_structs, k8s, meta, quantity
from kubette.apimachinery.field_errors import Errors
from kubette.apimachinery.validation import copy
from kubette.component_base.feature_gates import FeatureGates
from kubette.kube_apiserver.kinds.strategy import restore
from kubette.stdx.mappings import get_in

_EVERY_NODE_RESIZES = Change(38)
_RESIZABLE = ("cpu", "memory")
_SIDES: tuple[Literal["requests", "limits"], ...] = ("requests", "limits")
_LISTS: tuple[ContainerList, ...] = ("containers", "initContainers")
_INIT_CONTAINERS_SINCE_MINOR = 36
_LOWER_MEMORY_SINCE_MINOR = 34
_POD_LEVEL_SINCE_MINOR = 36
_ONLY_CPU_AND_MEMORY = "only cpu and memory resources are mutable"


def resized_spec(wanted: k8s.PodSpec, old: k8s.PodSpec, minor: int, features: FeatureGates | None) -> k8s.PodSpec:
    """Return the old spec with the resources of the wanted one.

    A request that names other containers is left as it is, for validation to refuse.
    """
    if any(_names(wanted, name) != _names(old, name) for name in _LISTS):
        return wanted
    spec: k8s.PodSpec = copy(old)
    for name in _LISTS:
        for container, new in zip(spec.get(name, ()), wanted.get(name, ()), strict=True):
            restore(container, new, "resources")
            restore(container, new, "resizePolicy")
    if _resizes_pods(minor, features):
        restore(spec, wanted, "resources")
    if features is not None and features["InPlacePodVerticalScalingMemoryBackedVolumes"]:
        restore(spec, wanted, "volumes")
    return spec


def _resizes_pods(minor: int, features: FeatureGates | None) -> bool:
    return minor >= _POD_LEVEL_SINCE_MINOR if features is None else features["InPlacePodLevelResourcesVerticalScaling"]


def _names(spec: k8s.PodSpec, list_name: ContainerList) -> list[str | None]:
    return [container.get("name") for container in spec.get(list_name, ())]


def validate(pod: k8s.Pod, old: k8s.Pod, minor: int, features: FeatureGates | None = None) -> Errors:
    # Upstream reports some of these errors under a path with an empty name.
    nowhere = Field(pod).entry("")
    if "kubernetes.io/config.mirror" in meta.annotations(old):
        return nowhere.forbidden("static pods cannot be resized")
    if get_in(old["spec"], "os", "name") == "windows":
        return nowhere.forbidden("windows pods cannot be resized")
    spec = Field(pod)["spec"]
    errors: Errors = []
    if qos.qos_class({**old, "spec": spec.value}) != qos.qos_class(old):
        errors += spec.showing(qos.qos_class(old)).invalid("Pod QOS Class may not change as a result of resizing")
    if not _EVERY_NODE_RESIZES.is_in(minor) and not _node_can_resize(old):
        errors += spec.forbidden("Pod running on node without support for resize")
    if spec.value.get("resources") or old["spec"].get("resources"):
        if not _resizes_pods(minor, features):
            return errors + nowhere.forbidden(_no_pod_level_resize(minor))
        errors += _pod_level(spec, old["spec"].get("resources"))
    elif spec["resources"].value != old["spec"].get("resources"):
        errors += spec.forbidden(_ONLY_CPU_AND_MEMORY)
    if other_containers := _other_containers(spec, old["spec"]):
        return errors + other_containers
    for container, before in zip(spec["initContainers"], old["spec"].get("initContainers", ()), strict=True):
        errors += _init_container(spec, container, before, minor)
    for container, before in zip(spec["containers"], old["spec"]["containers"], strict=True):
        errors += _container(container, before, minor, spec.forbidden(_ONLY_CPU_AND_MEMORY))
    return errors + _volumes(spec["volumes"], old["spec"].get("volumes", []))


def _volumes(volumes: Field, old: list[k8s.Volume]) -> Errors:
    """Check that only the size of volumes in memory changes."""
    if len(volumes.value or ()) != len(old):
        return volumes.forbidden("volumes may not be added or removed on resize")
    errors: Errors = []
    for volume, before in zip(volumes, old, strict=True):
        if volume["name"].value != before.get("name"):
            errors += volume["name"].forbidden("volumes may not be renamed or reordered on resize")
        elif not go_structs.same(_unsized(volume.value), _unsized(before), "core.Volume"):
            errors += volume.forbidden("only sizeLimit of memory-backed emptyDir volumes is mutable on resize")
        elif volume["emptyDir"]["medium"].value != "Memory" and not go_structs.same(
            volume.value, before, "core.Volume"
        ):
            errors += volume["emptyDir"]["sizeLimit"].forbidden(
                "sizeLimit is only mutable for memory-backed emptyDir volumes"
            )
    return errors


def _unsized(volume: k8s.Volume) -> k8s.Volume:
    unsized: k8s.Volume = copy(volume)
    unsized.get("emptyDir", {}).pop("sizeLimit", None)
    return unsized


def _node_can_resize(pod: k8s.Pod) -> bool:
    """Return whether the kubelet reports the resources of running containers, as all do that can resize them."""
    for status in get_in(pod, "status", "containerStatuses") or ():
        if get_in(status, "state", "running") is not None:
            return "resources" in status
    return True


def _no_pod_level_resize(minor: int) -> str:
    if minor < _POD_LEVEL_SINCE_MINOR - 1:
        return "pods with pod-level resources cannot be resized"
    return (
        "resize of pods with pod-level resources is forbidden when InPlacePodLevelResourcesVerticalScalingEnabled "
        "feature gate is disabled"
    )


def _pod_level(spec: Field, before: k8s.ResourceRequirements | None) -> Errors:
    wanted = spec["resources"]
    if not wanted.is_set:
        return wanted.forbidden("pod-level resources cannot be removed")
    errors = _removed(wanted, before or {}, "pod-level resource")
    if _fixed(wanted.value) != _fixed(before or {}):
        errors += spec.forbidden(f"{_ONLY_CPU_AND_MEMORY} at pod-level")
    return errors


def _other_containers(spec: Field, old: k8s.PodSpec) -> Errors:
    errors: Errors = []
    for name in _LISTS:
        old_names = _names(old, name)
        if len(_names(spec.value, name)) != len(old_names):
            errors += spec[name].forbidden(f"{name} may not be added or removed on resize")
            continue
        for container, old_name in zip(spec[name], old_names, strict=True):
            if container["name"].value != old_name:
                errors += container["name"].forbidden(f"{name} may not be renamed or reordered on resize")
    return errors


def _init_container(spec: Field, container: Field, before: k8s.Container, minor: int) -> Errors:
    is_sidecar = before.get("restartPolicy") == "Always"
    is_changed = container.value != before
    if minor < _INIT_CONTAINERS_SINCE_MINOR:
        if is_sidecar:
            refusal = spec.forbidden("only cpu and memory resources for sidecar containers are mutable")
            return _container(container, before, minor, refusal)
        return spec.forbidden("resources for non-sidecar init containers are immutable") if is_changed else []
    errors = _container(
        container,
        before,
        minor,
        container.forbidden("only cpu and memory resources for init or sidecar containers are mutable"),
    )
    for policy in container["resizePolicy"]:
        if is_changed and not is_sidecar and policy["restartPolicy"].value == "RestartContainer":
            errors += container.forbidden(
                "non-sidecar init containers with a resize policy of RestartContainer cannot be resized"
            )
    return errors


def _container(container: Field, before: k8s.Container, minor: int, if_more_changed: Errors) -> Errors:
    wanted = container["resources"].otherwise({})
    old_resources = before.get("resources", {})
    errors = _removed(wanted, old_resources, "resource")
    changes_policy = container["resizePolicy"].value != before.get("resizePolicy")
    if _fixed(wanted.value) != _fixed(old_resources) or changes_policy:
        errors += if_more_changed
    if minor < _LOWER_MEMORY_SINCE_MINOR:
        errors += _no_less_memory(container, get_in(before, "resources", "limits", "memory"))
    return errors


def _no_less_memory(container: Field, old_limit: str | None) -> Errors:
    limit = container["resources"]["limits"].entry("memory")
    restart = {"resourceName": "memory", "restartPolicy": "RestartContainer"}
    if not limit.is_set or restart in (container["resizePolicy"].value or ()):
        return []
    if old_limit is not None and quantity.parse(limit.value) >= quantity.parse(old_limit):
        return []
    change = "added" if old_limit is None else "decreased"
    return limit.forbidden(f"memory limits cannot be {change} unless resizePolicy is RestartContainer")


def _removed(wanted: Field, before: k8s.ResourceRequirements, what: str) -> Errors:
    errors: Errors = []
    for side in _SIDES:
        if before.get(side, {}).keys() - wanted.value.get(side, {}).keys():
            errors += wanted[side].forbidden(f"{what} {side} cannot be removed")
    return errors


def _fixed(resources: k8s.ResourceRequirements) -> dict[str, object]:
    """Return the part of the resources that no resize may change."""
    fixed = dict(resources)
    for side in _SIDES:
        fixed[side] = {name: amount for name, amount in resources.get(side, {}).items() if name not in _RESIZABLE}
    return fixed
