"""Pure: what `pods/resize` may change: CPU and memory of containers that run for good, within the pod's class of service."""

from kubette.api import qos
from kubette.apimachinery import meta
from kubette.kube_apiserver.kinds.shared.rules import Errors
from kubette.kube_apiserver.kinds.shared.walk import Field
from kubette.kube_apiserver.kinds.strategy import Object

_RESIZABLE = ("cpu", "memory")
_SIDES = ("requests", "limits")
_INIT_CONTAINERS_SINCE_MINOR = 36


def validate(pod: Object, old: Object, minor: int) -> Errors:
    if "kubernetes.io/config.mirror" in meta.annotations(old):
        # Upstream's path is one of an empty name.
        return Field(pod).entry("").forbidden("static pods cannot be resized")
    spec, errors = Field(pod)["spec"], []
    if qos.qos_class({"spec": spec.value}) != qos.qos_class(old):
        errors += spec.showing(qos.qos_class(old)).invalid("Pod QOS Class may not change as a result of resizing")
    for name in ("initContainers", "containers"):
        for container, was in zip(spec[name], old["spec"].get(name, ()), strict=True):
            wanted, before = container["resources"].otherwise({}), was.get("resources", {})
            if name == "containers" or was.get("restartPolicy") == "Always" or minor >= _INIT_CONTAINERS_SINCE_MINOR:
                errors += _removed(wanted, before)
                if _fixed(wanted.value) != _fixed(before):
                    errors += spec.forbidden("only cpu and memory resources are mutable")
            elif wanted.value != before:
                errors += spec.forbidden("resources for non-sidecar init containers are immutable")
    return errors


def _removed(wanted: Field, before: Object) -> Errors:
    shrunk = [side for side in _SIDES if before.get(side, {}).keys() - wanted.value.get(side, {}).keys()]
    return [error for side in shrunk for error in wanted[side].forbidden(f"resource {side} cannot be removed")]


def _fixed(resources: Object) -> Object:
    return resources | {side: {name: amount for name, amount in resources.get(side, {}).items() if name not in _RESIZABLE} for side in _SIDES}
