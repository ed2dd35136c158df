"""Pure: what `pods/resize` may change: CPU and memory of containers that run for good, within the pod's class of service."""

from kubette.api import qos
from kubette.apimachinery import field_errors, meta
from kubette.apimachinery.field_errors import child
from kubette.kube_apiserver.kinds.shared.rules import (
    Errors,
)
from kubette.kube_apiserver.kinds.strategy import Object

_RESIZABLE = ("cpu", "memory")
_SIDES = ("requests", "limits")
_INIT_CONTAINERS_SINCE_MINOR = 36


def validate(pod: Object, old: Object, minor: int) -> Errors:
    if "kubernetes.io/config.mirror" in meta.annotations(old):
        return [field_errors.forbidden("[]", "static pods cannot be resized")]
    errors: Errors = []
    if qos.qos_class({"spec": pod["spec"]}) != qos.qos_class(old):
        errors.append(field_errors.invalid("spec", qos.qos_class(old), "Pod QOS Class may not change as a result of resizing"))
    for field in ("initContainers", "containers"):
        for index, (container, was) in enumerate(zip(pod["spec"].get(field, ()), old["spec"].get(field, ()), strict=True)):
            wanted, before = container.get("resources", {}), was.get("resources", {})
            if field == "containers" or was.get("restartPolicy") == "Always" or minor >= _INIT_CONTAINERS_SINCE_MINOR:
                errors += _resources(wanted, before, f"spec.{field}[{index}].resources")
            elif wanted != before:
                errors.append(field_errors.forbidden("spec", "resources for non-sidecar init containers are immutable"))
    return errors


def _resources(wanted: Object, before: Object, path: str) -> Errors:
    shrunk = [side for side in _SIDES if before.get(side, {}).keys() - wanted.get(side, {}).keys()]
    errors = [field_errors.forbidden(child(path, side), f"resource {side} cannot be removed") for side in shrunk]
    if _fixed(wanted) != _fixed(before):
        errors.append(field_errors.forbidden("spec", "only cpu and memory resources are mutable"))
    return errors


def _fixed(resources: Object) -> Object:
    return resources | {side: {name: amount for name, amount in resources.get(side, {}).items() if name not in _RESIZABLE} for side in _SIDES}
