"""Looks for what the machines of a test's cluster still hold for deleted pods and Services, as `kubette check` does."""

import time

from harness.clusters.cluster import Cluster
from harness.kube_api.api import Api
from harness.processes.eventually import eventually
from harness.processes.kubectl import TIMEOUT_S
from kubette.apimachinery import meta
from kubette.machines import client, layout
from kubette.tools.check import holdings, leftovers

# A kubelet may first have to sit out a pod's grace period, or a back-off after an outage of the API.
SETTLE_S = 120.0
AGAIN_S = 0.25


def lasting(cluster: Cluster) -> list[str]:
    """Return what is left over now and does not go away."""
    give_up = time.monotonic() + SETTLE_S
    # The API server may still be starting after the test.
    left = eventually(lambda: look(cluster), lambda _: True, timeout_s=SETTLE_S)
    while left and time.monotonic() < give_up:
        time.sleep(AGAIN_S)
        left &= look(cluster)
    return sorted(left)


def look(cluster: Cluster) -> set[str]:
    cluster_dir = layout.Layout(cluster.home / cluster.name)
    with client.Control(cluster_dir) as control:
        inits = {machine["name"]: machine["pid"] for machine in control.status()["machines"] if machine["pid"]}
    is_ours = holdings.has_own_node_programs(cluster_dir.load())
    held = {name: holdings.of_machine(cluster_dir.machine_root(name), pid, is_ours) for name, pid in inits.items()}
    with Api(cluster.kubeconfig, TIMEOUT_S) as api:
        uids = {pod["metadata"]["uid"] for pod in api("GET", "/api/v1/pods")["items"]}
        services = set(map(meta.key, api("GET", "/api/v1/services")["items"]))
    return {
        f"{name} still has {thing}" for name, each in held.items() for thing in leftovers.find(each, uids, services)
    }
