"""Pure: what is compared of a story's objects.

Random names, hashes and uids are replaced, and times count only as set or unset.
"""

import json
import re
from collections.abc import Mapping
from typing import Any

from kubette.apimachinery import meta
from kubette.apimachinery.objects import Object
from kubette.client import resources
from kubette.client.resources import Resource

_SPEC_FIELDS = ("replicas", "nodeName", "volumeName", "claimRef", "taints", "storageClassName")
_HASH_LABELS = ("pod-template-hash", "controller-revision-hash", "controller.kubernetes.io/hash")
_RANDOM_FIELDS = frozenset({"uid", "resourceVersion"})
_TIME_FIELDS = re.compile(r"(?!lastScheduleTime).*(Time|Timestamp)|timeAdded")
# The scheduler counts the nodes of other stories under these reasons.
_OF_OTHER_STORIES = re.compile(
    r"0/\d+ nodes are available: |\d+ (node\(s\) (didn't match Pod's node|had untol|were unsch)|Preemption is "
    r"not)[^,.]*[,.] ?"
)


def outline(obj: Object, is_new: bool) -> Object:
    metadata = obj["metadata"]
    spec = obj.get("spec") or {}
    status = dict(obj.get("status") or {})
    if "observedGeneration" in status:
        status["observedGeneration"] = "current" if status["observedGeneration"] == meta.generation(obj) else "behind"
    status["conditions"] = {one["type"]: _condition(one, is_new) for one in status.get("conditions") or ()}
    found = {
        "name": metadata["generateName"] + "*" if _has_random_name(obj) else metadata["name"],
        "image": _image(obj),
        "revision": obj.get("revision"),
        "labels": meta.labels(obj),
        "annotations": meta.annotations(obj),
        "owners": [f"{owner['kind']}/{owner['name']}" for owner in meta.owner_references(obj)],
        "finalizers": sorted(meta.finalizers(obj)),
        "deleting": meta.is_being_deleted(obj),
        "spec": {name: spec.get(name) for name in _SPEC_FIELDS},
        "status": status,
    }
    found["spec"]["taints"] = sorted(f"{one['key']}:{one['effect']}" for one in spec.get("taints") or ())
    steady: Object = _steady(found)
    return steady


def _has_random_name(obj: Object) -> bool:
    return "generateName" in obj["metadata"] and "statefulset.kubernetes.io/pod-name" not in meta.labels(obj)


def _condition(condition: Object, is_new: bool) -> Object:
    """Return the comparable part of a condition.

    The reason why a pod is pending counts only while the pod is new. Later it depends on when the scheduler last tried.
    """
    if condition["type"] != "PodScheduled":
        return condition
    message = _OF_OTHER_STORIES.sub("", condition.get("message") or "") if is_new else ""
    return {**condition, "message": message.strip(" .,").replace(", preemption:", ". preemption:")}


def _image(obj: Object) -> str:
    """Return the image of a pod, of a workload's template or of a ControllerRevision."""
    spec = (obj.get("data") or obj).get("spec") or {}
    pod_spec = spec["template"]["spec"] if "template" in spec else spec
    return str(pod_spec["containers"][0]["image"]) if "containers" in pod_spec else ""


def _steady(value: Any) -> Any:
    if isinstance(value, list):
        return [_steady(item) for item in value]
    if not isinstance(value, dict):
        return value
    found = {}
    for name, item in value.items():
        if name in _RANDOM_FIELDS or name.endswith("controller-uid"):
            continue
        if kept := "set" if item and _TIME_FIELDS.fullmatch(name) else _steady(item):
            found[name] = kept
    return found


def _images_by_hash(objects: Mapping[Resource, list[Object]]) -> dict[str, str]:
    found = {}
    for resource in (resources.PODS, resources.REPLICASETS, resources.CONTROLLERREVISIONS):
        for obj in objects[resource]:
            for label in meta.labels(obj).keys() & _HASH_LABELS:
                found[meta.labels(obj)[label].rpartition("-")[2]] = _image(obj)
    return found


def lines(objects: Mapping[Resource, list[Object]], just_created: str = "") -> dict[str, str]:
    """Return one line of text for each object, by uid. A template's hash is replaced by its image."""
    replacements = {hash_value: f"<{image}>" for hash_value, image in _images_by_hash(objects).items()}
    # A message may name a pod.
    replacements |= {
        meta.name(pod): pod["metadata"]["generateName"] + "*"
        for pod in objects[resources.PODS]
        if _has_random_name(pod)
    }
    found = {}
    for resource, of_kind in objects.items():
        for obj in of_kind:
            if meta.name(obj) == "kube-root-ca.crt":
                continue
            shown = outline(obj, is_new=meta.name(obj) == just_created)
            line = f"{resource.kind} {json.dumps(shown, sort_keys=True)}"
            for random_text, steady_text in reversed(replacements.items()):
                line = line.replace(random_text, steady_text)
            found[meta.uid(obj)] = line
    return found
