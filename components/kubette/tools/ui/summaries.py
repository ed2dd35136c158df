"""Pure: reduces API objects to the fields that the page shows.

What changes with every heartbeat is left out, so that a quiet cluster sends nothing. The times are those of the
cluster's clock.
"""

import re
import zlib
from collections.abc import Callable, Mapping
from typing import Any, TypedDict

import orjson

from kubette.api import drains, mirror_pod, pod_resources, pod_status_text
from kubette.apimachinery import k8s, meta, timestamps
from kubette.apimachinery.objects import Object
from kubette.machines.gateway.service_balancers import excluded_nodes
from kubette.stdx.mappings import get_in
from kubette.tools.ui import things
from kubette.tools.ui.things import ApiObject, Workload

POOL_LABEL = "kubette.io/pool"
MESSAGE_CHARACTERS_MAX = 400
# A pod may take this long to start its containers, and then to become ready beyond what its probes allow.
CREATING_S = 120.0
WARMING_S = 30.0
_ID_DIGITS = 13
_ZONE_LABEL = "topology.kubernetes.io/zone"
_IDENTITY_LABEL = "apiserver.kubernetes.io/identity"
_DEFAULT_CONTAINER = "kubectl.kubernetes.io/default-container"
_ON_ITS_WAY = re.compile(r"Pending|SchedulingGated|Init:\d+/\d+|(Init:)?ContainerCreating|PodInitializing|NotReady")


class _Identity(TypedDict):
    name: str
    namespace: str
    created: float


def key(kind: str, obj: Mapping[str, object]) -> str:
    return f"{kind}/{meta.key(obj)}"


def of(kind: type[ApiObject], obj: Any, minor: int) -> ApiObject:
    """Summarize an API object for the page. `minor` is the cluster's release, on which a pod's status depends."""
    if kind is things.Pod:
        return _pod(obj, minor)
    if issubclass(kind, Workload):
        return _workload(kind, obj)
    return _BY_KIND[kind](obj)


def _identity(obj: Mapping[str, object]) -> _Identity:
    return {"name": meta.name(obj), "namespace": meta.namespace(obj), "created": moment(meta.creation_timestamp(obj))}


def moment(timestamp: str | None) -> float:
    """Return a timestamp as Unix time, or 0 if there is none."""
    return timestamps.parse_time(timestamp) if timestamp else 0.0


def amounts(resources: pod_resources.Amounts) -> dict[str, int]:
    """Return the CPU time in millicores, and the other resources in whole units."""
    return {name: amount.milli_value if name == "cpu" else amount.value for name, amount in resources.items()}


def _pod(pod: k8s.Pod, minor: int) -> things.Pod:
    spec = pod.get("spec") or {}
    status = pod.get("status") or {}
    statuses = status.get("containerStatuses") or []
    text = pod_status_text.pod_text(pod, minor)
    scheduled = meta.condition(pod, "PodScheduled") or {}
    is_unschedulable = text.status == "Pending" and scheduled.get("reason") == "Unschedulable"
    word = "Unschedulable" if is_unschedulable else text.status
    health = _health(pod, word)
    has_ended = status.get("phase") in ("Succeeded", "Failed")
    containers = [each["name"] for each in (*(spec.get("containers") or ()), *(spec.get("initContainers") or ()))]
    blocking = _blocking_container(status)
    usual = meta.annotations(pod).get(_DEFAULT_CONTAINER, "")
    disruption = meta.condition(pod, "DisruptionTarget") or {}
    evicted = disruption.get("reason", "") if disruption.get("status") == "True" else ""
    return things.Pod(
        **_identity(pod),
        uid=meta.uid(pod),
        labels=meta.labels(pod),
        owner=_owner(pod),
        node=spec.get("nodeName", ""),
        status=word,
        message=_message(pod, blocking)[:MESSAGE_CHARACTERS_MAX],
        health=health,
        ready=text.ready,
        restarts=text.restarts,
        address=status.get("podIP", ""),
        images=[each.get("image", "") for each in spec.get("containers") or ()],
        requests={} if has_ended else amounts(pod_resources.held(pod, "requests")),
        conditions=_conditions(pod),
        containers=containers,
        container=blocking["name"] if blocking else usual if usual in containers else containers[0],
        running={each["name"]: _short_id(each) for each in statuses if get_in(each, "state", "running") is not None},
        is_ready=meta.is_condition_true(pod, "Ready"),
        is_pending=status.get("phase") == "Pending",
        is_deleted=meta.is_being_deleted(pod),
        has_ended=has_ended,
        is_mirror=mirror_pod.is_mirror(pod),
        daemon_set=drains.daemon_set_of(pod),
        due_at=_due_at(pod) if health == "waiting" else 0.0,
        crashed_at=max(map(_crashed_at, statuses), default=0.0),
        evicted=evicted or ("Evicted" if word == "Evicted" else ""),
        evicted_at=moment(disruption.get("lastTransitionTime")),
    )


def _health(pod: k8s.Pod, word: str) -> str:
    if meta.is_being_deleted(pod) or _ON_ITS_WAY.fullmatch(word):
        return "waiting"
    if word == "Running":
        return "ok" if meta.is_condition_true(pod, "Ready") else "waiting"
    if get_in(pod, "status", "phase") == "Succeeded":
        return "done"
    return "waiting" if word == "Completed" else "failing"  # Its container is started again.


def _blocking_container(status: k8s.PodStatus) -> k8s.ContainerStatus | None:
    """Return the first container that keeps a pod from being ready. An init container is ready when it has finished."""
    statuses = [*(status.get("initContainerStatuses") or ()), *(status.get("containerStatuses") or ())]
    unready = [each for each in statuses if not each.get("ready")]
    return next((each for each in unready if get_in(each, "state", "terminated", "exitCode") != 0), None)


def _message(pod: k8s.Pod, blocking: k8s.ContainerStatus | None) -> str:
    if meta.is_being_deleted(pod):
        return ""
    if get_in(pod, "status", "reason"):
        return pod["status"].get("message", "")
    if blocking is None:
        return (meta.condition(pod, "PodScheduled") or {}).get("message", "")
    if code := get_in(blocking, "state", "terminated", "exitCode"):
        return f"{blocking['name']} ended with exit code {code}"
    return get_in(blocking, "state", "waiting", "message") or ""


def _short_id(container: k8s.ContainerStatus) -> str:
    return container.get("containerID", "").rpartition("/")[2][:_ID_DIGITS]


def _conditions(obj: Mapping[str, object]) -> list[list[str]]:
    """Return the type, the status and the reason of each condition."""
    conditions = get_in(obj, "status", "conditions") or ()
    return [[each["type"], each.get("status", ""), each.get("reason", "")] for each in conditions]


def _owner(obj: Mapping[str, object]) -> str:
    owner = meta.controller_of(obj)
    return f"{owner['kind'].lower()}/{meta.namespace(obj)}/{owner['name']}" if owner else ""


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


def _node(node: k8s.Node) -> things.Node:
    spec = node.get("spec") or {}
    return things.Node(
        **_identity(node),
        ready=meta.is_condition_true(node, "Ready"),
        cordoned=bool(spec.get("unschedulable")),
        pool=meta.labels(node).get(POOL_LABEL, ""),
        zone=meta.labels(node).get(_ZONE_LABEL, ""),
        taints=[_taint(taint) for taint in spec.get("taints") or ()],
        is_balanced=not excluded_nodes.excluded([node]),
        allocatable=amounts(pod_resources.amounts(get_in(node, "status", "allocatable"))),
        conditions=_conditions(node),
        version=get_in(node, "status", "nodeInfo", "kubeletVersion", default=""),
    )


def _taint(taint: k8s.Taint) -> str:
    value = f"={taint['value']}" if taint.get("value") else ""
    return f"{taint['key']}{value}:{taint['effect']}"


def _budget(budget: k8s.PodDisruptionBudget) -> things.Budget:
    spec: Mapping[str, object] = budget.get("spec") or {}
    rule = ", ".join(f"{name} {spec[name]}" for name in ("minAvailable", "maxUnavailable") if name in spec)
    return things.Budget(**_identity(budget), rule=rule, status=drains.Budget.of(budget))


def _workload(kind: type[Workload], obj: Object) -> Workload:
    spec = obj.get("spec") or {}
    status = obj.get("status") or {}
    template = spec.get("template") or {}
    return kind(
        **_identity(obj),
        wanted=spec.get("replicas", status.get("desiredNumberScheduled", 0)),
        images=[each.get("image", "") for each in get_in(template, "spec", "containers") or ()],
        template=zlib.crc32(orjson.dumps(template, option=orjson.OPT_SORT_KEYS)),
    )


def _replica_set(replica_set: k8s.ReplicaSet) -> things.ReplicaSet:
    return things.ReplicaSet(**_identity(replica_set), owner=_owner(replica_set))


def _service(service: k8s.Service) -> things.Service:
    spec = service.get("spec") or {}
    ports = [
        f"{port['port']}" + (f":{port['nodePort']}" if port.get("nodePort") else "") for port in spec.get("ports") or ()
    ]
    return things.Service(
        **_identity(service), type=spec.get("type", ""), address=spec.get("clusterIP", ""), ports=ports
    )


def _lease(lease: k8s.Lease) -> things.Lease:
    holder = get_in(lease, "spec", "holderIdentity") or ""
    is_election = _IDENTITY_LABEL not in meta.labels(lease)  # Each API server has a lease to itself.
    return things.Lease(**_identity(lease), holder=holder, machine=holder.partition("_")[0], is_election=is_election)


_BY_KIND: dict[type[ApiObject], Callable[[Any], ApiObject]] = {
    things.Node: _node,
    things.ReplicaSet: _replica_set,
    things.Service: _service,
    things.Lease: _lease,
    things.Budget: _budget,
}
