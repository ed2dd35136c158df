"""Waits until a booted cluster is usable. Ready nodes are not enough: the status of all else may predate the boot."""

import datetime
import math
from collections.abc import Callable, Collection

from kubette.apimachinery import meta
from kubette.apimachinery.objects import Object
from kubette.client import resources
from kubette.client.resources import Resource
from kubette.cluster.errors import ClusterError
from kubette.cluster.provision import leader_leases
from kubette.library.api import Api
from kubette.library.events import Events
from kubette.machines import client, layout
from kubette.machines.disk import clocks
from kubette.stdx.mappings import get_in

NAMESPACE = "kube-system"
TIMEOUT_S = 240.0


def wait(api: Api, since: float) -> None:
    """Until controllers and scheduler have leaders, and the names and addresses of Services work, all by processes that
    were started after `since`.
    """
    wait_leaders(api, since)
    pods = _wait(
        api,
        resources.PODS,
        "k8s-app in (kube-dns,kube-proxy)",
        "CoreDNS and kube-proxy",
        lambda pods: all(runs(pod, since) for pod in pods),
    )
    addresses = {pod["status"]["podIP"] for pod in pods if pod["metadata"]["labels"]["k8s-app"] == "kube-dns"}
    if addresses:
        _wait(
            api,
            resources.ENDPOINTSLICES,
            "kubernetes.io/service-name=kube-dns",
            "the endpoints of DNS",
            lambda found: _ready(found) == addresses,
        )


def wait_leaders(api: Api, since: float) -> None:
    what = "the leaders of controllers and scheduler"
    _wait(api, resources.LEASES, "", what, lambda leases: have_leaders(leases, since))


def wait_restarted(api: Api, uids: Collection[str], since: float) -> None:
    """Wait until each of these pods is ready again, or has ended for good."""

    def is_back(pod: Object) -> bool:
        return runs(pod, since) or get_in(pod, "status", "phase") in ("Succeeded", "Failed")

    def are_back(pods: Collection[Object]) -> bool:
        return all(is_back(pod) for pod in pods if meta.uid(pod) in uids)

    _wait(api, resources.PODS, "", "the pods that were ready before", are_back, namespace="")


def booted_at(cluster_dir: layout.Layout) -> float:
    """Return the time at which the first of a cluster's machines booted, by that machine's clock."""
    with client.Control(cluster_dir) as control:
        machines = control.status()["machines"]
    return min(clocks.read(cluster_dir, machine["name"]).wall_at(machine["startedAt"]) for machine in machines)


def wait_rolled_out(api: Api) -> None:
    """In a new cluster: until all pods that `wait` looks at exist."""
    _wait(
        api,
        resources.DEPLOYMENTS,
        "",
        "CoreDNS",
        lambda found: all(_is_whole(one, "replicas", "updatedReplicas") for one in found),
    )
    _wait(
        api,
        resources.DAEMONSETS,
        "",
        "kube-proxy",
        lambda found: all(_is_whole(one, "desiredNumberScheduled", "numberReady") for one in found),
    )


def have_leaders(leases: Collection[Object], since: float) -> bool:
    held = [
        lease
        for lease in leases
        if lease["spec"].get("holderIdentity") and _time(lease["spec"].get("renewTime")) >= since
    ]
    return set(map(meta.name, held)) >= set(leader_leases.NAMES)


def runs(pod: Object, since: float) -> bool:
    """A container's start is told in whole seconds."""
    containers = get_in(pod, "status", "containerStatuses") or []
    started = [_time(get_in(container["state"], "running", "startedAt")) for container in containers]
    return (
        "deletionTimestamp" not in pod["metadata"]
        and meta.is_condition_true(pod, "Ready")
        and min(started, default=0) >= math.floor(since)
    )


def _is_whole(workload: Object, wanted: str, done: str) -> bool:
    status = workload.get("status") or {}
    return bool(
        status.get("observedGeneration") == workload["metadata"]["generation"]
        and status.get(done, 0) == status.get(wanted)
    )


def _ready(slices: Collection[Object]) -> set[str]:
    return {
        endpoint["addresses"][0]
        for one in slices
        for endpoint in one.get("endpoints") or []
        if endpoint["conditions"].get("ready")
    }


def _time(text: str | None) -> float:
    return datetime.datetime.fromisoformat(text).timestamp() if text else 0.0


def _wait(
    api: Api,
    resource: Resource,
    selector: str,
    what: str,
    holds: Callable[[Collection[Object]], bool],
    namespace: str = NAMESPACE,
) -> list[Object]:
    with Events(api, resource.path(namespace), {"labelSelector": selector}) as events:
        try:
            if not holds(events.objects.values()):
                events.until(lambda _: holds(events.objects.values()), TIMEOUT_S)
        except TimeoutError:
            raise ClusterError(f"the cluster is not ready: waited {TIMEOUT_S:.0f} s for {what}") from None
        return list(events.objects.values())
