"""Waits until a booted cluster is usable. Ready nodes are not enough: the status of all else may predate the boot.

A cluster that the user has changed may be broken. A wait that is given it as `changed` ends as soon as it has stalled,
with NotReadyError.
"""

import contextlib
import math
from collections.abc import Callable, Collection
from typing import cast

from kubette.apimachinery import k8s, meta
from kubette.apimachinery.objects import Kind
from kubette.client import resources
from kubette.client.resources import Resource
from kubette.cluster import stall
from kubette.cluster.errors import ClusterError, NotReadyError, PhaseError
from kubette.cluster.provision import leader_leases
from kubette.library.api import Api
from kubette.library.events import Events
from kubette.machines import layout, spec
from kubette.machines.disk import clocks
from kubette.machines.disk.outside_view import Disk
from kubette.stdx import go_booleans, go_time, patience
from kubette.stdx.clock import SYSTEM_CLOCK
from kubette.stdx.mappings import get_in
from kubette.tools import host_view

NAMESPACE = "kube-system"
TIMEOUT_S = 240.0
_LOOK_PERIOD_S = 3.0


def has_services(cluster: spec.Cluster) -> bool:
    """Return whether Services and DNS work before the user has installed a pod network or a proxy."""
    return cluster.has_default_cni and cluster.components.proxy_mode != "none" and cluster.abilities.has_network


def electing(cluster_dir: layout.Layout) -> list[str]:
    """Return the components that elect a leader. A manifest or a unit may turn that off."""
    disk = Disk(cluster_dir.machine_root(cluster_dir.load().first_server.name))
    return [name for name in leader_leases.NAMES if go_booleans.of_flag(disk.definition(name).flag("leader-elect"))]


def wait(
    api: Api,
    since: float,
    with_services: bool = True,
    leaders: Collection[str] = leader_leases.NAMES,
    changed: layout.Layout | None = None,
) -> None:
    """Wait for leaders and for Services' names and addresses, all from processes that were started after `since`."""
    wait_leaders(api, since, leaders, changed)
    if not with_services:
        return
    pods = _wait(
        api,
        resources.PODS,
        "k8s-app in (kube-dns,kube-proxy)",
        "CoreDNS and kube-proxy",
        lambda pods: all(runs(pod, since) for pod in pods),
        changed=changed,
    )
    addresses = {pod["status"]["podIP"] for pod in pods if pod["metadata"]["labels"]["k8s-app"] == "kube-dns"}
    if addresses:
        _wait(
            api,
            resources.ENDPOINTSLICES,
            "kubernetes.io/service-name=kube-dns",
            "the endpoints of DNS",
            lambda found: _ready(found) == addresses,
            changed=changed,
        )


def wait_leaders(api: Api, since: float, leaders: Collection[str], changed: layout.Layout | None) -> None:
    what = "the leaders of controllers and scheduler"
    _wait(api, resources.LEASES, "", what, lambda leases: have_leaders(leases, since, leaders), changed=changed)


def wait_restarted(api: Api, uids: Collection[str], since: float, changed: layout.Layout | None = None) -> None:
    """Wait until each of these pods is ready again, or has ended for good."""

    def is_back(pod: k8s.Pod) -> bool:
        return runs(pod, since) or get_in(pod, "status", "phase") in ("Succeeded", "Failed")

    def are_back(pods: Collection[k8s.Pod]) -> bool:
        return all(is_back(pod) for pod in pods if meta.uid(pod) in uids)

    def may_come_back(pods: Collection[k8s.Pod]) -> bool:
        """Return whether a pod has started but is not ready yet. An application may take minutes to pass its probes."""
        return any(_has_started(pod, since) for pod in pods if meta.uid(pod) in uids and not is_back(pod))

    _wait(api, resources.PODS, "", "the pods that were ready before", are_back, "", changed, may_come_back)


def booted_at(cluster_dir: layout.Layout) -> float:
    """Return the time at which the first of a cluster's machines booted, by that machine's clock."""
    machines = host_view.status(cluster_dir)["machines"]
    return min(clocks.read(cluster_dir, machine["name"]).wall_at(machine["startedAt"]) for machine in machines)


def wait_rolled_out(api: Api) -> None:
    """Wait until a new cluster has all the pods that `wait` looks at."""
    _wait_whole(api, resources.DEPLOYMENTS, "CoreDNS", "replicas", "updatedReplicas")
    _wait_whole(api, resources.DAEMONSETS, "kube-proxy", "desiredNumberScheduled", "numberReady")


def _wait_whole(api: Api, resource: Resource[Kind], what: str, wanted: str, done: str) -> None:
    def is_whole(workload: Kind) -> bool:
        status = workload.get("status") or {}
        is_observed = status.get("observedGeneration") == meta.generation(workload)
        return bool(is_observed and status.get(done, 0) == status.get(wanted))

    _wait(api, resource, "", what, lambda found: all(map(is_whole, found)))


def have_leaders(leases: Collection[k8s.Lease], since: float, leaders: Collection[str]) -> bool:
    held = [
        lease
        for lease in leases
        if lease["spec"].get("holderIdentity") and _time(lease["spec"].get("renewTime")) >= since
    ]
    return set(map(meta.name, held)) >= set(leaders)


def runs(pod: k8s.Pod, since: float) -> bool:
    """Return whether the pod is Ready with containers started after `since`. Their times have whole seconds."""
    containers = get_in(pod, "status", "containerStatuses") or []
    started = [_time(get_in(container["state"], "running", "startedAt")) for container in containers]
    return (
        "deletionTimestamp" not in pod["metadata"]
        and meta.is_condition_true(pod, "Ready")
        and min(started, default=0) >= math.floor(since)
    )


def _has_started(pod: k8s.Pod, since: float) -> bool:
    """Return whether a container of the pod has run without failing since the boot at `since`."""
    for kind in ("initContainerStatuses", "containerStatuses"):
        for container in get_in(pod, "status", kind) or []:
            started = _time(get_in(container, "state", "running", "startedAt"))
            started_before = _time(get_in(container, "lastState", "terminated", "startedAt"))
            if started_before < math.floor(since) <= started:
                return True
    return False


def _ready(slices: Collection[k8s.EndpointSlice]) -> set[str]:
    return {
        endpoint["addresses"][0]
        for one in slices
        for endpoint in one.get("endpoints") or []
        if endpoint["conditions"].get("ready")
    }


def _time(text: str | None) -> float:
    return go_time.parse_datetime(text).timestamp() if text else 0.0


def _wait(
    api: Api,
    resource: Resource[Kind],
    selector: str,
    what: str,
    holds: Callable[[Collection[Kind]], bool],
    namespace: str = NAMESPACE,
    changed: layout.Layout | None = None,
    is_progressing: Callable[[Collection[Kind]], bool] = lambda _: False,
) -> list[Kind]:
    patient = stall.deadline(changed) if changed else patience.Deadline(math.inf, tuple)
    end = SYSTEM_CLOCK.monotonic() + TIMEOUT_S
    with Events(api, resource.path(namespace), {"labelSelector": selector}) as events:

        def objects() -> list[Kind]:
            return cast(list[Kind], list(events.objects.values()))

        while not holds(objects()):
            if is_progressing(objects()):
                patient.renew()
            is_late = SYSTEM_CLOCK.monotonic() > end
            if changed and (is_late or patient.has_passed()):
                raise NotReadyError(changed.root.name, PhaseError(what, f"waited in vain for {what}", []))
            if is_late:
                raise ClusterError(f"the cluster is not ready: waited {TIMEOUT_S:.0f} s for {what}")
            with contextlib.suppress(TimeoutError):
                events.until(lambda _: holds(objects()), _LOOK_PERIOD_S)
        return objects()
