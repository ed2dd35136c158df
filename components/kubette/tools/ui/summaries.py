"""Pure: reduces API objects to the fields that the page shows.

What changes with every heartbeat is left out, so that a quiet cluster sends nothing. The times are those of the
cluster's clock.
"""

import zlib
from collections.abc import Callable, Mapping
from typing import Any

import orjson

from kubette.api import pod_resources
from kubette.apimachinery import k8s, meta, timestamps
from kubette.apimachinery.objects import Object
from kubette.machines.gateway.service_balancers import excluded_nodes
from kubette.stdx.mappings import get_in

Thing = dict[str, Any]

POOL_LABEL = "kubette.io/pool"
MESSAGE_CHARACTERS_MAX = 400
# A pod may take this long to start its containers, and then to become ready beyond what its probes allow.
CREATING_S = 120.0
WARMING_S = 30.0
_ID_DIGITS = 13
_ZONE_LABEL = "topology.kubernetes.io/zone"
_IDENTITY_LABEL = "apiserver.kubernetes.io/identity"
_ON_ITS_WAY = ("Pending", "ContainerCreating", "PodInitializing", "Terminating", "SchedulingGated")


def key(kind: str, obj: Mapping[str, object]) -> str:
    return f"{kind}/{meta.key(obj)}"


def of(kind: str, obj: Object) -> Thing:
    """Summarize an API object for the page. `kind` is in lower case, as kubectl takes it."""
    spec = obj.get("spec") or {}
    status = obj.get("status") or {}
    summarize = _BY_KIND.get(kind, _workload)
    return {
        "kind": kind,
        "name": meta.name(obj),
        "namespace": meta.namespace(obj),
        "created": moment(meta.creation_timestamp(obj)),
        **summarize(obj, spec, status),
    }


def moment(timestamp: str | None) -> float:
    """Return a timestamp as Unix time, or 0 if there is none."""
    return timestamps.parse_time(timestamp) if timestamp else 0.0


def amounts(resources: pod_resources.Amounts) -> dict[str, int]:
    """Return the CPU time in millicores, and the other resources in whole units."""
    return {name: amount.milli_value if name == "cpu" else amount.value for name, amount in resources.items()}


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
    has_ended = status.get("phase") in ("Succeeded", "Failed")
    return {
        "node": spec.get("nodeName", ""),
        "status": word,
        "message": message[:MESSAGE_CHARACTERS_MAX],
        "health": health,
        "ready": f"{sum(bool(each.get('ready')) for each in statuses)}/{len(spec.get('containers') or ())}",
        "restarts": sum(each.get("restartCount", 0) for each in statuses),
        "address": status.get("podIP", ""),
        "owner": f"{owner['kind'].lower()}/{owner['name']}" if owner else "",
        "workload": _workload_of(pod),
        "hasEnded": has_ended,
        "dueAt": _due_at(pod) if health == "waiting" else 0.0,
        "crashedAt": max(map(_crashed_at, statuses), default=0.0),
        "running": {each["name"]: _short_id(each) for each in statuses if get_in(each, "state", "running") is not None},
        "images": [each.get("image", "") for each in spec.get("containers") or ()],
        "requests": {} if has_ended else amounts(pod_resources.held(pod, "requests")),
        "conditions": _conditions(pod),
        "containers": [each["name"] for each in (*(spec.get("containers") or ()), *(spec.get("initContainers") or ()))],
        "evicted": disruption.get("reason", "")
        if disruption.get("status") == "True"
        else "Evicted"
        if word == "Evicted"
        else "",
    }


def _short_id(container: k8s.ContainerStatus) -> str:
    return container.get("containerID", "").rpartition("/")[2][:_ID_DIGITS]


def _conditions(obj: Mapping[str, object]) -> list[list[str]]:
    """Return the type, the status and the reason of each condition."""
    conditions = get_in(obj, "status", "conditions") or ()
    return [[each["type"], each.get("status", ""), each.get("reason", "")] for each in conditions]


def _workload_of(pod: k8s.Pod) -> str:
    """Return the key of what controls the pod. A Deployment names its ReplicaSets after itself and a hash."""
    owner = meta.controller_of(pod)
    if owner is None:
        return ""
    suffix = "-" + meta.labels(pod).get("pod-template-hash", "")
    if owner["kind"] == "ReplicaSet" and owner["name"].endswith(suffix):
        return f"deployment/{meta.namespace(pod)}/{owner['name'].removesuffix(suffix)}"
    return f"{owner['kind'].lower()}/{meta.namespace(pod)}/{owner['name']}"


def _due_at(pod: k8s.Pod) -> float:
    """Return when a pod that is on its way should be ready, or gone."""
    if meta.is_being_deleted(pod):
        return moment(meta.deletion_timestamp(pod)) + WARMING_S
    if get_in(pod, "status", "phase") != "Running":
        return moment(meta.creation_timestamp(pod)) + CREATING_S
    statuses = get_in(pod, "status", "containerStatuses") or ()
    started_at = max((moment(get_in(each, "state", "running", "startedAt")) for each in statuses), default=0.0)
    probing_s = max(map(_probing_s, pod["spec"].get("containers") or ()), default=0)
    return started_at + probing_s + WARMING_S


def _probing_s(container: k8s.Container) -> int:
    """Return how long a container's own probes expect it to take."""
    startup = container.get("startupProbe") or {}
    readiness = container.get("readinessProbe") or {}
    starting_s = startup.get("periodSeconds", 0) * startup.get("failureThreshold", 0)
    readying_s = readiness.get("periodSeconds", 0) * readiness.get("successThreshold", 1)
    return startup.get("initialDelaySeconds", 0) + starting_s + readiness.get("initialDelaySeconds", 0) + readying_s


def _crashed_at(container: k8s.ContainerStatus) -> float:
    """Return when a container has last failed. The reason Unknown means that it has ended with its machine."""
    ended = get_in(container, "lastState", "terminated") or {}
    has_crashed = ended.get("exitCode") and ended.get("reason") not in ("Unknown", "ContainerStatusUnknown")
    return moment(ended.get("finishedAt")) if has_crashed else 0.0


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
        "zone": meta.labels(node).get(_ZONE_LABEL, ""),
        "taints": [_taint(taint) for taint in spec.get("taints") or ()],
        "isBalanced": not excluded_nodes.excluded([node]),
        "allocatable": amounts(pod_resources.amounts(status.get("allocatable"))),
        "conditions": _conditions(node),
        "version": get_in(status, "nodeInfo", "kubeletVersion", default=""),
    }


def _taint(taint: k8s.Taint) -> str:
    value = f"={taint['value']}" if taint.get("value") else ""
    return f"{taint['key']}{value}:{taint['effect']}"


def _budget(budget: Object, spec: Object, status: Object) -> Thing:
    return {
        "rule": ", ".join(f"{name} {spec[name]}" for name in ("minAvailable", "maxUnavailable") if name in spec),
        "allowed": status.get("disruptionsAllowed", 0),
        "healthy": status.get("currentHealthy", 0),
        "needed": status.get("desiredHealthy", 0),
        "expected": status.get("expectedPods", 0),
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
    is_election = _IDENTITY_LABEL not in meta.labels(lease)  # Each API server has a lease to itself.
    return {"holder": holder, "machine": holder.partition("_")[0], "isElection": is_election}


_BY_KIND: dict[str, Callable[..., Thing]] = {
    "pod": _pod,
    "node": _node,
    "service": _service,
    "lease": _lease,
    "poddisruptionbudget": _budget,
}
