"""Pure: each pod's requests and limits, for `/metrics/resources` (upstream's scheduler/metrics/resources)."""

import functools
from collections.abc import Callable, Iterable

from kubette.api import pod_resources
from kubette.apimachinery import k8s, meta
from kubette.component_base.monitoring.metrics import Registry, Table
from kubette.kube_scheduler.node_info import is_terminal

PATH = "/metrics/resources"
_LABELS = ("namespace", "node", "pod", "priority", "scheduler", "resource", "unit")
_UNITS = {"cpu": "cores", "memory": "bytes", "ephemeral-storage": "bytes"}


def register(registry: Registry, pods: Callable[[], Iterable[k8s.Pod]]) -> None:
    for name in ("request", "limit"):
        text = f"[STABLE] A pod's whole {name} of each resource, with its init containers and its overhead."
        read = functools.partial(_samples, pods, f"{name}s")
        registry.add(Table(f"kube_pod_resource_{name}", text, _LABELS, "gauge", read))


def _samples(pods: Callable[[], Iterable[k8s.Pod]], field: str) -> dict[tuple[str, ...], float]:
    samples: dict[tuple[str, ...], float] = {}
    for pod in pods():
        if is_terminal(pod):
            continue
        spec = pod["spec"]
        priority = str(spec.get("priority", ""))
        who = (meta.namespace(pod), spec.get("nodeName", ""), meta.name(pod), priority, spec.get("schedulerName", ""))
        for resource, amount in pod_resources.total(spec, field).items():
            unit = "bytes" if resource.startswith("hugepages-") else _UNITS.get(resource, "")
            if amount:
                samples[(*who, resource, unit)] = amount.nanos / 10**9
    return samples
