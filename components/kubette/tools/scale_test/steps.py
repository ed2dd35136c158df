"""Pure: reads a scale test's file, which has named objects and steps that set the number of copies of each."""

import json
from typing import TypedDict

from kubette.apimachinery.objects import Object
from kubette.component_base.configuration.config_shape import Between, Required, ShapeError, decode, duration
from kubette.tools.scale_test.service_levels import LEVELS

_STEP = {
    "name": Required(str),
    "object": str,
    "count": Between(0, 1_000_000),
    "patch": dict,
    "perSecond": Between(0.001),
    "pods": Between(0),
    "hold": duration,
    "timeout": duration,
    "burst": bool,
}
_FILE = {"objects": {str: dict}, "steps": Required([_STEP]), "limits": dict.fromkeys(LEVELS, duration)}


class Step(TypedDict, total=False):
    name: str
    object: str
    count: int
    patch: Object
    perSecond: float
    pods: int
    hold: float
    timeout: float
    burst: bool


class Test(TypedDict):
    objects: dict[str, Object]
    steps: list[Step]
    limits: dict[str, float]


def read(document: object) -> Test:
    """Validate a file's content, and return it as a test. Raises ShapeError."""
    test: Test = {"objects": {}, "limits": {}} | decode(document, _FILE)
    for name, body in test["objects"].items():
        head = {"apiVersion": Required(str), "kind": Required(str), "metadata": dict}
        decode({field: body.get(field) for field in head}, head, f"objects.{name}")
    for index, step in enumerate(test["steps"]):
        if step.keys() & {"object", "count", "patch", "perSecond"}:
            decode({"object": step.get("object")}, {"object": Required(tuple(test["objects"]))}, f"steps[{index}]")
            if not step.keys() & {"count", "patch"}:
                raise ShapeError(f"steps[{index}]: Required value: count or patch")
    return test


def copy_of(body: Object, name: str) -> Object:
    """Return a copy with this name, which also replaces every `${name}`."""
    made: Object = json.loads(json.dumps(body).replace("${name}", name))
    return made | {"metadata": (made.get("metadata") or {}) | {"name": name}}


def is_rolled_out(obj: Object) -> bool:
    """Return whether a workload's controller has replaced all its pods. Other kinds count as rolled out."""
    if obj["kind"] not in ("Deployment", "StatefulSet", "DaemonSet"):
        return True
    status = obj.get("status") or {}
    updated = status.get("updatedReplicas", status.get("updatedNumberScheduled", 0))
    wanted = obj["spec"].get("replicas", status.get("desiredNumberScheduled"))
    return bool(status.get("observedGeneration") == obj["metadata"]["generation"] and updated == wanted)
