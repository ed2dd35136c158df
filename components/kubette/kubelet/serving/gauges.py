"""The gauges of /metrics that count pods and containers. They are read at each scrape."""

from collections import Counter

from kubette.api import changes
from kubette.apimachinery import k8s
from kubette.component_base import version
from kubette.component_base.monitoring.metrics import Registry, Table
from kubette.cri import api_pb2
from kubette.kubelet.agent import Agent
from kubette.kubelet.cri.pleg import Pleg
from kubette.kubelet.pods import pod_spec
from kubette.kubelet.pods.pod_manager import PodManager
from kubette.kubelet.pods.pod_workers import Phase
from kubette.kubelet.serving.exposition import Exposition, gauge
from kubette.stdx import control_groups

Counts = dict[tuple[str, ...], float]


def register(metrics: Registry, agent: Agent, pods: PodManager, node_name: str, pleg: Pleg) -> None:
    def ephemeral() -> int:
        return sum(len(pod_spec.ephemeral_containers(pod)) for pod in pods.pods())

    metrics.gauge("kubelet_node_name", "Always 1. The label says which Node this kubelet runs.", ("node",)).set(
        1, node_name
    )
    metrics.gauge("kubelet_cgroup_version", "[ALPHA] Whether the node has cgroup v1 or v2.").set(
        control_groups.Tree(control_groups.MOUNT_POINT).version
    )
    if changes.SHOWS_METRICS_PROVIDER.is_in(version.minor()):
        text = "[ALPHA] Always 1. The label says whose metrics /metrics/cadvisor has."
        metrics.gauge("kubelet_metrics_provider", text, ("provider",)).set(1, "cadvisor")
    metrics.function("kubelet_running_pods", "Pods whose sandbox is up.", lambda: agent.running()[0])
    metrics.function(
        "kubelet_mirror_pods",
        "[ALPHA] Static pods, each of which should have a mirror pod in the API.",
        lambda: len(pods.mirrors()),
    )
    metrics.function(
        "kubelet_managed_ephemeral_containers",
        "[ALPHA] Ephemeral containers in this node's pods, as kubectl debug adds them.",
        ephemeral,
    )
    metrics.function(
        "kubelet_pod_workers",
        "Pod workers that have not finished.",
        lambda: float(sum(agent.workers.statistics().values())),
    )
    metrics.function(
        "kubelet_pleg_healthy", "1 if the pod lifecycle event generator is healthy", lambda: float(not pleg.healthy())
    )
    for name, text, labels, read in (
        (
            "kubelet_desired_pods",
            "Pods that the API server and the static manifests assign to this node.",
            ("static",),
            lambda: _by_source(pods.pods()),
        ),
        (
            "kubelet_active_pods",
            "Pods of this node that have not ended, and so hold resources.",
            ("static",),
            lambda: _by_source(agent.active()),
        ),
        (
            "kubelet_working_pods",
            "Pods that have a worker, by the stage of their life.",
            ("config", "lifecycle", "static"),
            lambda: _working(agent, pods),
        ),
    ):
        metrics.add(Table(name, f"[ALPHA] {text}", labels, "gauge", read))


def _static(pod: k8s.Pod) -> str:
    return "true" if pod_spec.is_static(pod) else ""


def _by_source(pods: list[k8s.Pod]) -> Counts:
    counts = Counter(map(_static, pods))
    return {(static,): counts[static] for static in ("", "true")}


def _working(agent: Agent, pods: PodManager) -> Counts:
    counts: Counts = {}
    for pod, phase in agent.workers.working():
        config = "desired" if pods.get(pod_spec.uid(pod)) is not None else "orphan"
        lifecycle = Phase.TERMINATED if phase is Phase.FINISHED else phase
        key = (config, lifecycle.value, _static(pod))
        counts[key] = counts.get(key, 0) + 1
    return counts


def of_containers(containers: list[api_pb2.Container]) -> str:
    """Render `kubelet_running_containers`, which despite its name counts containers in every state."""
    exposition = Exposition(
        {"kubelet_running_containers": gauge("[ALPHA] Containers that the runtime has, by their state.")}
    )
    counts = Counter(
        api_pb2.ContainerState.Name(container.state).removeprefix("CONTAINER_").lower() for container in containers
    )
    for state in sorted({"running", *counts}):
        exposition.add("kubelet_running_containers", {"container_state": state}, counts[state])
    return exposition.render()
