"""Pure: turns the description of a workload into its objects.

A copy must find a fault as it would in any cluster, so no name or label gives one away.
"""

import dataclasses
import enum
from collections.abc import Mapping

from kubette.apimachinery.objects import Object

ZONE = "topology.kubernetes.io/zone"
HOSTNAME = "kubernetes.io/hostname"
POOL = "example.com/pool"
DISK = "example.com/disk"
DEDICATED = "example.com/dedicated"
# Every object of a trial has this label, by which it is deleted afterwards.
OURS = {"environment": "production"}
NAMESPACES = ("shop", "data", "batch")
# This is another name for the servers' pause image, which also has a shell.
IMAGE = "registry.example.com/apps/server:1.4"
ABSENT_IMAGE = "registry.example.com/apps/server:1.5"
VOLUME_DIRECTORY = "/var/lib/volumes"
LARGE_SIDECAR_CPU_MILLIS = 300  # in_pods/injector.py requests this.
QUICK_TOLERATIONS = [
    {"key": f"node.kubernetes.io/{state}", "operator": "Exists", "effect": "NoExecute", "tolerationSeconds": 5}
    for state in ("not-ready", "unreachable")
]


class Kind(enum.StrEnum):
    DEPLOYMENT = enum.auto()
    LOCAL_SET = enum.auto()
    ZONAL_SET = enum.auto()
    CACHE = enum.auto()  # The operator makes the pods of this custom resource.
    JOB = enum.auto()
    BARE_PODS = enum.auto()
    DAEMON_SET = enum.auto()
    CRON_JOB = enum.auto()


SCALABLE = (Kind.DEPLOYMENT, Kind.LOCAL_SET, Kind.ZONAL_SET)


class Placement(enum.StrEnum):
    ANYWHERE = enum.auto()
    PREFERS_POOL = enum.auto()
    ONE_PER_NODE = enum.auto()
    ONE_PER_ZONE = enum.auto()
    SPREAD = enum.auto()
    NEEDS_SSD = enum.auto()
    HOST_PORT = enum.auto()


class Fault(enum.StrEnum):
    UNREADY = enum.auto()
    CRASHES = enum.auto()
    CANNOT_PULL = enum.auto()
    ONE_IS_SICK = enum.auto()
    STUCK_ROLLOUT = enum.auto()
    LOST_CONFIG_VOLUME = enum.auto()
    LOST_CONFIG_ENV = enum.auto()
    OVER_QUOTA = enum.auto()


@dataclasses.dataclass(slots=True, kw_only=True)
class Workload:
    """A workload ignores the settings that belong to another kind or placement."""

    name: str
    namespace: str
    kind: Kind
    replicas: int
    requests: dict[str, str]
    port: int
    has_probe: bool
    has_scratch_volume: bool
    is_parallel: bool
    max_skew: int
    backoff_limit: int
    schedule: str
    placement: Placement = Placement.ANYWHERE
    node: str | None = None
    tolerates_dedicated: bool = False
    priority_class: str | None = None
    sidecar: str | None = None
    has_gate: bool = False
    fault: Fault | None = None
    budgets: list[Object] = dataclasses.field(default_factory=list)


def objects(workload: Workload, node_labels: Mapping[str, Mapping[str, str]]) -> list[Object]:
    found = []
    if workload.namespace not in NAMESPACES:
        found.append(
            {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": workload.namespace, "labels": OURS}}
        )
    if workload.fault in (Fault.LOST_CONFIG_VOLUME, Fault.LOST_CONFIG_ENV):
        found.append(_object(workload, "v1", "ConfigMap", data={"MODE": "live"}))
    if workload.kind in (Kind.LOCAL_SET, Kind.ZONAL_SET):
        found += _volumes(workload, node_labels)
    found += _owners(workload)
    for suffix, budget in zip(("", "-extra"), workload.budgets, strict=False):
        spec = {"selector": _selector(workload), **budget}
        found.append(_object(workload, "policy/v1", "PodDisruptionBudget", suffix, spec=spec))
    return found


def later_commands(workload: Workload) -> list[list[str]]:
    """Return the kubectl commands that break a workload after it has started."""
    deployment = f"deployment/{workload.name}"
    match workload.fault:
        case Fault.ONE_IS_SICK:
            command = ["exec", deployment, "--container=main", "--", "sh", "-c", ": >/stalled"]
        case Fault.STUCK_ROLLOUT:
            command = ["set", "image", deployment, f"main={ABSENT_IMAGE}"]
        case Fault.LOST_CONFIG_VOLUME | Fault.LOST_CONFIG_ENV:
            command = ["delete", "configmap", workload.name]
        case Fault.OVER_QUOTA:
            command = ["create", "quota", "pods", f"--hard=pods={workload.replicas - 1}"]
        case _:
            return []
    return [[f"--namespace={workload.namespace}", *command]]


def _object(workload: Workload, api_version: str, kind: str, suffix: str = "", **fields: object) -> Object:
    metadata = {"name": workload.name + suffix, "namespace": workload.namespace, "labels": _labels(workload)}
    return {"apiVersion": api_version, "kind": kind, "metadata": metadata, **fields}


def _labels(workload: Workload) -> dict[str, str]:
    labels = {"app": workload.name, **OURS}
    if workload.sidecar:
        labels["example.com/proxy"] = workload.sidecar
    return labels


def _selector(workload: Workload) -> Object:
    return {"matchLabels": {"app": workload.name}}


def _owners(workload: Workload) -> list[Object]:
    pod = _pod_spec(workload)
    template = {"metadata": {"labels": _labels(workload)}, "spec": pod}
    spec: Object = {"selector": _selector(workload), "template": template}
    match workload.kind:
        case Kind.DEPLOYMENT:
            return [_object(workload, "apps/v1", "Deployment", spec={**spec, "replicas": workload.replicas})]
        case Kind.DAEMON_SET:
            pod["tolerations"] = [{"key": DEDICATED, "operator": "Exists"}]
            return [_object(workload, "apps/v1", "DaemonSet", spec=spec)]
        case Kind.LOCAL_SET | Kind.ZONAL_SET:
            pod["containers"][0]["volumeMounts"].append({"name": "data", "mountPath": "/data"})
            spec["replicas"] = workload.replicas
            spec["podManagementPolicy"] = "Parallel" if workload.is_parallel else "OrderedReady"
            spec["volumeClaimTemplates"] = [_claim(workload)]
            return [_object(workload, "apps/v1", "StatefulSet", spec=spec)]
        case Kind.CACHE:
            return [_object(workload, "example.com/v1", "Cache", spec={"size": workload.replicas, "member": pod})]
        case Kind.BARE_PODS:
            return [_object(workload, "v1", "Pod", f"-{index}", spec=pod) for index in range(workload.replicas)]
        case Kind.JOB:
            pod["restartPolicy"] = "Never"
            # The image's own program exits with 0 on SIGTERM, which would complete the Job.
            pod["containers"][0]["command"] = ["sh", "-c", "trap 'exit 143' TERM; pause & wait"]
            spec = {"parallelism": workload.replicas, "backoffLimit": workload.backoff_limit, "template": template}
            return [_object(workload, "batch/v1", "Job", spec=spec)]
        case Kind.CRON_JOB:
            pod["restartPolicy"] = "Never"
            pod["containers"][0]["command"] = ["sh", "-c", "echo done"]
            job = {"metadata": {"labels": _labels(workload)}, "spec": {"template": template}}
            spec = {"schedule": workload.schedule, "concurrencyPolicy": "Forbid", "jobTemplate": job}
            return [_object(workload, "batch/v1", "CronJob", spec=spec)]


def _claim(workload: Workload) -> Object:
    spec = {
        "accessModes": ["ReadWriteOnce"],
        "storageClassName": "disks",
        "selector": _selector(workload),
        "resources": {"requests": {"storage": "1Gi"}},
    }
    return {"metadata": {"name": "data", "labels": OURS}, "spec": spec}


def _volumes(workload: Workload, node_labels: Mapping[str, Mapping[str, str]]) -> list[Object]:
    """Return two volumes for each node. The servers have no CSI driver, so a zonal volume is a directory too."""
    volumes = []
    for node, labels in node_labels.items():
        if workload.kind is Kind.LOCAL_SET:
            source: Object = {"local": {"path": VOLUME_DIRECTORY}}
            place = _node_term(HOSTNAME, node)
        else:
            source = {"hostPath": {"path": VOLUME_DIRECTORY}}
            place = _node_term(ZONE, labels[ZONE])
        spec = {
            "accessModes": ["ReadWriteOnce"],
            "storageClassName": "disks",
            "capacity": {"storage": "1Gi"},
            "nodeAffinity": {"required": {"nodeSelectorTerms": [place]}},
            **source,
        }
        for _ in range(2):
            metadata = {"name": f"{workload.name}-{len(volumes)}", "labels": _labels(workload)}
            volumes.append({"apiVersion": "v1", "kind": "PersistentVolume", "metadata": metadata, "spec": spec})
    return volumes


def _node_term(key: str, value: str) -> Object:
    return {"matchExpressions": [{"key": key, "operator": "In", "values": [value]}]}


def _pod_spec(workload: Workload) -> Object:
    container = _container(workload)
    pod: Object = {
        "containers": [container],
        "volumes": [],
        "terminationGracePeriodSeconds": 2,
        "tolerations": list(QUICK_TOLERATIONS),
        **_placement(workload),
    }
    if workload.node:
        pod["nodeSelector"] = {HOSTNAME: workload.node}
    if workload.tolerates_dedicated:
        pod["tolerations"].append({"key": DEDICATED, "operator": "Exists"})
    if workload.priority_class:
        pod["priorityClassName"] = workload.priority_class
    if workload.has_gate:
        pod["readinessGates"] = [{"conditionType": "example.com/registered"}]
    if workload.has_scratch_volume:
        pod["volumes"].append({"name": "scratch", "emptyDir": {}})
    if workload.fault is Fault.LOST_CONFIG_VOLUME:
        pod["volumes"].append({"name": "config", "configMap": {"name": workload.name}})
    container["volumeMounts"] = [{"name": each["name"], "mountPath": f"/{each['name']}"} for each in pod["volumes"]]
    return pod


def _container(workload: Workload) -> Object:
    container: Object = {"name": "main", "image": IMAGE, "resources": {"requests": workload.requests}}
    if workload.placement is Placement.HOST_PORT:
        container["ports"] = [{"containerPort": workload.port, "hostPort": workload.port}]
    if workload.has_probe or workload.fault is Fault.ONE_IS_SICK:
        check = {"command": ["sh", "-c", "[ ! -e /stalled ]"]}
        container["readinessProbe"] = {"exec": check, "periodSeconds": 5, "timeoutSeconds": 30, "failureThreshold": 1}
    # Without a probe, a crashing pod would be ready for moments, and its eviction would be a matter of chance.
    if workload.fault in (Fault.UNREADY, Fault.CRASHES):
        container["readinessProbe"] = {"httpGet": {"port": workload.port}}
    if workload.fault is Fault.CRASHES:
        container["command"] = ["sh", "-c", "exit 1"]
    if workload.fault is Fault.CANNOT_PULL:
        container["image"] = ABSENT_IMAGE
    if workload.fault is Fault.LOST_CONFIG_ENV:
        container["envFrom"] = [{"configMapRef": {"name": workload.name}}]
    return container


def _placement(workload: Workload) -> Object:
    match workload.placement:
        case Placement.PREFERS_POOL:
            wish = {"weight": 100, "preference": _node_term(POOL, "primary")}
            return {"affinity": {"nodeAffinity": {"preferredDuringSchedulingIgnoredDuringExecution": [wish]}}}
        case Placement.ONE_PER_NODE | Placement.ONE_PER_ZONE:
            key = HOSTNAME if workload.placement is Placement.ONE_PER_NODE else ZONE
            term = {"topologyKey": key, "labelSelector": _selector(workload)}
            return {"affinity": {"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [term]}}}
        case Placement.SPREAD:
            spread = {"topologyKey": ZONE, "maxSkew": workload.max_skew, "whenUnsatisfiable": "DoNotSchedule"}
            return {"topologySpreadConstraints": [{**spread, "labelSelector": _selector(workload)}]}
        case Placement.NEEDS_SSD:
            return {"nodeSelector": {DISK: "ssd"}}
        case _:
            return {}
