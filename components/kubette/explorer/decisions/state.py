"""Pure: reduces an object to the fields that two correct runs must agree on.

This knows how Kubernetes' own kinds behave, and nothing about any operator. A value is left out only if
Kubernetes has chosen it. Times and UIDs are masked, unless a user has written them into a custom resource.
"""

import hashlib
import json
import re
from collections.abc import Collection, Iterator
from typing import NamedTuple

from kubette.apimachinery import meta
from kubette.apimachinery.objects import Object
from kubette.stdx.mappings import get_in
from kubette.tools.chaos.clients import calls

_WORKLOADS = ("DaemonSet", "Deployment", "Job", "CronJob", "ReplicaSet", "ReplicationController", "StatefulSet")
_GENERATED_CHARACTERS = 5
_METADATA = ("labels", "annotations", "finalizers", "ownerReferences", "deletionTimestamp")
# Kubernetes and kubectl note here how a state was reached. A status may quote the versions of other objects.
_HISTORY = re.compile(
    r"\.metadata\.annotations\.((deployment|volume|pv)\.kubernetes\.io/|kubectl\.kubernetes\.io/last-applied).*"
    r"|\.metadata\.(annotations\.deprecated\.daemonset\.template\.generation|labels\.pod-template-generation)"
    r"|\.status\.(collisionCount|.+\.observedGeneration|(.+\.)?resourceVersion)|\.spec\.claimRef\.resourceVersion"
)
_ARBITRARY = (
    (re.compile(r"\d{4}-\d\d-\d\d[T ]\d\d:\d\d:\d\d(\.\d+)?(Z|[+-]\d\d:\d\d)?"), "<time>"),
    (re.compile(r"[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}"), "<uid>"),
    (re.compile(r"kube-api-access-\w{5}"), "kube-api-access"),
)
_ENCODER = json.JSONEncoder(ensure_ascii=False)
PENDING_S_MAX = 60
CONDITIONS = ".conditions."
LATEST = "<latest>"  # A list of conditions has this key if it is a log, in which a type comes more than once.
CURRENT = "<current>"
EARLIER = "<earlier>"


class Summary(NamedTuple):
    """The comparable part of one object.

    `label` reads like `Secret default/db`, and `fields` has each value as JSON under its path.
    A built-in controller recreates an object that `is_replaceable`. One that `is_ignored` is no part of a state.
    The `placement` of a pod has the node and the addresses that Kubernetes has given it, each after its field's name.
    """

    label: str
    uid: str
    owners: tuple[str, ...]
    fields: dict[str, str]
    is_replaceable: bool = False
    is_ignored: bool = False
    placement: tuple[tuple[str, str], ...] = ()

    @property
    def is_terminating(self) -> bool:
        return ".metadata.deletionTimestamp" in self.fields


def summarize(key: str, obj: Object, salt: str = "", chosen: Collection[str] = ()) -> Summary:
    """Return the comparable part of an object. Of one that is encrypted at rest, only its key in etcd is known.

    The `salt` goes into the digests of a Secret's values. The `chosen` times and UIDs are not masked.
    """
    if not obj:
        return Summary(key.replace("/", " ", 1), "", (), {})
    controller = meta.controller_of(obj) or {}
    is_replaceable = controller.get("kind") in _WORKLOADS and "." not in controller["apiVersion"]
    fields = {}
    for path, value in _leaves("", _essence(obj, salt)):
        if not _HISTORY.fullmatch(path):
            fields[_masked(path, chosen)] = _masked(value, chosen)
    owners = tuple(owner["uid"] for owner in meta.owner_references(obj))
    is_ignored = _is_ignored(obj, is_replaceable)
    return Summary(_label(obj), meta.uid(obj), owners, fields, is_replaceable, is_ignored, tuple(_placement(obj)))


def chosen_in(obj: Object) -> set[str]:
    """Return the times and UIDs in the spec of a custom resource that has no owner."""
    group = str(obj.get("apiVersion")).rpartition("/")[0]
    found: set[str] = set()
    if "." in group and not group.endswith(".k8s.io") and not meta.owner_references(obj):
        spec = json.dumps(obj.get("spec"))
        for pattern, _ in _ARBITRARY:
            found.update(each[0] for each in pattern.finditer(spec))
    return found


def salt_of_key(salt: str, key: str) -> str:
    """Return the salt for one key of a Secret. A regression test holds it, and must not give away the others."""
    return hashlib.sha256(f"{salt} {key}".encode()).hexdigest()[:32]


def digest(salt: str, value: object) -> str:
    return "sha256:" + hashlib.sha256(f"{salt}{value}".encode()).hexdigest()[:12]


def pending_s(obj: Object) -> float:
    """Return how long a pod may stay silent before it turns ready or is gone. The cluster is not at rest meanwhile."""
    if obj.get("kind") != "Pod" or not get_in(obj, "spec", "nodeName"):
        return 0.0
    if meta.is_being_deleted(obj):
        return float(min(obj["metadata"].get("deletionGracePeriodSeconds", 0), PENDING_S_MAX))
    if get_in(obj, "status", "phase") != "Running" or meta.is_condition_true(obj, "Ready"):
        return 0.0
    probes = [each.get(kind) or {} for each in obj["spec"]["containers"] for kind in ("startupProbe", "readinessProbe")]
    longest_s = max(probe.get("initialDelaySeconds", 0) + probe.get("periodSeconds", 0) for probe in probes)
    return float(min(longest_s, PENDING_S_MAX))


def _label(obj: Object) -> str:
    name = meta.name(obj)
    prefix = get_in(obj, "metadata", "generateName")
    if prefix and len(name) >= min(len(prefix), 58) + _GENERATED_CHARACTERS:  # The server cuts a longer prefix.
        name = f"{prefix}*"
    return f"{obj.get('kind')} {'/'.join(filter(None, (meta.namespace(obj), name)))}"


def _is_ignored(obj: Object, is_replaceable: bool) -> bool:
    is_old_revision = obj.get("kind") == "ReplicaSet" and is_replaceable and not get_in(obj, "spec", "replicas")
    follows_claim = "pv.kubernetes.io/provisioned-by" in meta.annotations(obj)
    return is_old_revision or follows_claim or calls.is_lock(obj)


def _placement(obj: Object) -> Iterator[tuple[str, str]]:
    if (obj.get("apiVersion"), obj.get("kind")) != ("v1", "Pod"):
        return
    node = get_in(obj, "spec", "nodeName")
    if node and not _is_from_client(obj, "f:nodeName"):
        yield "nodeName", node
    for field in ("podIPs", "hostIPs"):
        for index, address in enumerate(get_in(obj, "status", field) or ()):
            yield f"{field}.{index}", address["ip"]


def _essence(obj: Object, salt: str) -> Object:
    metadata = {name: value for name, value in obj.get("metadata", {}).items() if name in _METADATA}
    metadata["finalizers"] = dict.fromkeys(meta.finalizers(obj), True)
    essence = {**obj, "metadata": metadata}
    status = obj.get("status")
    if isinstance(status, dict) and "observedGeneration" in status:
        # The number depends on the history, but whether the controller has caught up does not.
        is_current = str(status["observedGeneration"]) == str(get_in(obj, "metadata", "generation"))
        essence["status"] = {**status, "observedGeneration": CURRENT if is_current else EARLIER}
    spec = obj.get("spec") or {}
    match obj.get("apiVersion"), obj.get("kind"):
        case "v1", "Pod" | "Node":
            essence["status"] = {"phase": get_in(obj, "status", "phase"), "ready": meta.is_condition_true(obj, "Ready")}
            if not _is_from_client(obj, "f:nodeName"):
                essence["spec"] = {**spec, "nodeName": None}
        case "v1", "Service":
            essence["spec"] = {**spec, "ports": [_without_allocation(obj, port) for port in spec.get("ports") or ()]}
        case "v1", "Secret":  # Reports are shared, so they hold only digests.
            essence["data"] = _digests(obj.get("data") or {}, salt)
            annotations = {name: _masked(value) for name, value in meta.annotations(obj).items()}
            metadata["annotations"] = _digests(annotations, salt)
    return essence


def _is_from_client(obj: Object, *path: str) -> bool:
    """Return whether a field of the spec has a manager. What the server allocates or the scheduler binds has none."""
    entries = get_in(obj, "metadata", "managedFields") or ()
    return any(get_in(entry, "fieldsV1", "f:spec", *path) is not None for entry in entries)


def _without_allocation(service: Object, port: Object) -> Object:
    key = json.dumps({"port": port.get("port"), "protocol": port.get("protocol", "TCP")}, separators=(",", ":"))
    return port if _is_from_client(service, "f:ports", f"k:{key}", "f:nodePort") else {**port, "nodePort": None}


def _digests(values: Object, salt: str) -> dict[str, str]:
    return {key: digest(salt_of_key(salt, key), value) for key, value in values.items()}


def _leaves(path: str, value: object) -> Iterator[tuple[str, str]]:
    if isinstance(value, list):
        value = _keyed(path, value)
    if isinstance(value, dict):
        for name, inner in value.items():
            yield from _leaves(f"{path}.{name}", inner)
    elif value is not None:
        yield path, _ENCODER.encode(value)


def _keyed(path: str, items: list[object]) -> dict[str, object]:
    """Key the items of a list by their names where they have some, so that their order does not count."""
    maps = [item for item in items if isinstance(item, dict)]
    is_status = path.startswith(".status.") and f"{path}.".endswith(CONDITIONS)
    if is_status and maps and all("type" in item for item in maps):
        statuses: dict[str, object] = {str(item["type"]): item.get("status") for item in maps}
        return statuses if len(statuses) == len(maps) else {**statuses, LATEST: maps[-1]["type"]}
    named: dict[str, object] = {str(item["name"]): item for item in maps if "name" in item}
    return named if len(named) == len(items) else {str(index): item for index, item in enumerate(items)}


def _masked(text: str, chosen: Collection[str] = ()) -> str:
    if text.count("-") < 2:  # Each pattern has at least two dashes, and this runs for every field.
        return text
    for pattern, replacement in _ARBITRARY:
        for found in pattern.finditer(text):
            if found[0] not in chosen:
                text = text.replace(found[0], replacement, 1)
    return text
