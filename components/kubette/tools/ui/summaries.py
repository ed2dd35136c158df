"""Pure: reduces API objects to the fields that the page shows.

What changes with every heartbeat is left out, so that a quiet cluster sends nothing.
"""

import zlib
from collections.abc import Callable, Mapping
from typing import Any

import orjson

from kubette.apimachinery import k8s, meta
from kubette.apimachinery.objects import Object
from kubette.stdx.mappings import get_in

Thing = dict[str, Any]

POOL_LABEL = "kubette.io/pool"
MESSAGE_CHARACTERS_MAX = 400
_ON_ITS_WAY = ("Pending", "ContainerCreating", "PodInitializing", "Terminating", "SchedulingGated")


def key(kind: str, obj: Mapping[str, object]) -> str:
    return f"{kind}/{meta.key(obj)}"


def of(kind: str, obj: Object) -> Thing:
    """Summarize an API object for the page. `kind` is in lower case, as kubectl takes it."""
    spec = obj.get("spec") or {}
    status = obj.get("status") or {}
    by_kind: dict[str, Callable[..., Thing]] = {"pod": _pod, "node": _node, "service": _service, "lease": _lease}
    summarize = by_kind.get(kind, _workload)
    return {"kind": kind, "name": meta.name(obj), "namespace": meta.namespace(obj), **summarize(obj, spec, status)}


def _pod(pod: k8s.Pod, spec: k8s.PodSpec, status: k8s.PodStatus) -> Thing:
    statuses = status.get("containerStatuses") or []
    word, message = _pod_status(pod, status)
    is_ready = meta.is_condition_true(pod, "Ready")
    if word == "Running":
        health = "ok" if is_ready else "waiting"
    elif word == "Completed":
        health = "done"
    else:
        health = "waiting" if word.removeprefix("Init:") in _ON_ITS_WAY else "failing"
    owner = meta.controller_of(pod)
    disruption = meta.condition(pod, "DisruptionTarget") or {}
    return {
        "node": spec.get("nodeName", ""),
        "status": word,
        "message": message[:MESSAGE_CHARACTERS_MAX],
        "health": health,
        "ready": f"{sum(bool(each.get('ready')) for each in statuses)}/{len(spec.get('containers') or ())}",
        "restarts": sum(each.get("restartCount", 0) for each in statuses),
        "address": status.get("podIP", ""),
        "owner": f"{owner['kind'].lower()}/{owner['name']}" if owner else "",
        "containers": [each["name"] for each in (*(spec.get("containers") or ()), *(spec.get("initContainers") or ()))],
        "evicted": disruption.get("reason", "")
        if disruption.get("status") == "True"
        else "Evicted"
        if word == "Evicted"
        else "",
    }


def _pod_status(pod: k8s.Pod, status: k8s.PodStatus) -> tuple[str, str]:
    """Return the status that kubectl prints, or Unschedulable, and its message."""
    if meta.is_being_deleted(pod):
        return "Terminating", ""
    if status.get("phase") == "Succeeded":
        return "Completed", ""
    if status.get("reason"):
        return status["reason"], status.get("message", "")
    scheduled = meta.condition(pod, "PodScheduled") or {}
    if scheduled.get("status") == "False":
        return scheduled.get("reason") or "Pending", scheduled.get("message", "")
    for prefix, containers in (("Init:", status.get("initContainerStatuses")), ("", status.get("containerStatuses"))):
        for container in containers or ():
            state = container.get("state") or {}
            if waiting := state.get("waiting"):
                return prefix + (waiting.get("reason") or "Pending"), waiting.get("message", "")
            if (ended := state.get("terminated")) and ended.get("exitCode"):
                return prefix + (
                    ended.get("reason") or "Error"
                ), f"{container['name']} ended with exit code {ended['exitCode']}"
    return status.get("phase") or "Pending", ""


def _node(node: k8s.Node, spec: k8s.NodeSpec, status: k8s.NodeStatus) -> Thing:
    return {
        "ready": meta.is_condition_true(node, "Ready"),
        "cordoned": bool(spec.get("unschedulable")),
        "pool": meta.labels(node).get(POOL_LABEL, ""),
        "taints": [f"{taint['key']}:{taint['effect']}" for taint in spec.get("taints") or ()],
        "version": get_in(status, "nodeInfo", "kubeletVersion", default=""),
    }


def _workload(obj: Object, spec: Object, status: Object) -> Thing:
    template = spec.get("template") or {}
    return {
        "wanted": spec.get("replicas", status.get("desiredNumberScheduled", 0)),
        "ready": status.get("readyReplicas", status.get("numberReady", 0)),
        "images": [each.get("image", "") for each in get_in(template, "spec", "containers") or ()],
        "template": zlib.crc32(orjson.dumps(template, option=orjson.OPT_SORT_KEYS)),
    }


def _service(service: k8s.Service, spec: k8s.ServiceSpec, status: k8s.ServiceStatus) -> Thing:
    ports = [
        f"{port['port']}" + (f":{port['nodePort']}" if port.get("nodePort") else "") for port in spec.get("ports") or ()
    ]
    return {"type": spec.get("type", ""), "address": spec.get("clusterIP", ""), "ports": ports}


def _lease(lease: k8s.Lease, spec: k8s.LeaseSpec, status: object) -> Thing:
    holder = spec.get("holderIdentity") or ""
    return {"holder": holder, "machine": holder.partition("_")[0]}
