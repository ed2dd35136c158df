"""Endpoints, EndpointSlices and disruption budgets, through their real controllers and the API server."""

from pathlib import Path
from typing import Any

import pytest

from harness.kube_api.controllers_in_process import Cluster, running
from kubette.apimachinery import meta, status
from kubette.apimachinery.objects import Object
from kubette.client.resources import ENDPOINTS, ENDPOINTSLICES, NODES, PODDISRUPTIONBUDGETS, PODS, SERVICES

pytestmark = pytest.mark.slow

SELECTOR = {"app": "w"}


async def add_pod(
    cluster: Cluster, name: str, phase: str = "Running", node: str = "", ports: tuple[str, ...] = (), **metadata: Any
) -> None:
    named = [{"name": port, "containerPort": 8000 + ord(port)} for port in ports]
    spec = {"nodeName": node, "containers": [{"name": "c", "image": "i", "ports": named}]}
    pod = await cluster.create(PODS, {"metadata": {"name": name, "labels": SELECTOR, **metadata}, "spec": spec})
    await cluster.report(pod, phase)


async def add_service(cluster: Cluster, ports: list[Object] | None = None, **metadata: Any) -> None:
    spec = {"selector": SELECTOR, "clusterIP": "None", "ports": ports or [{"port": 80}]}
    await cluster.create(SERVICES, {"metadata": {"name": "w", **metadata}, "spec": spec})


async def add_budget(cluster: Cluster, **spec: Any) -> None:
    await cluster.create(
        PODDISRUPTIONBUDGETS, {"metadata": {"name": "w"}, "spec": {"selector": {"matchLabels": SELECTOR}, **spec}}
    )


def endpoints(cluster: Cluster) -> list[Object]:
    found = []
    for one in cluster.all(ENDPOINTSLICES):
        found += one.get("endpoints") or []
    return found


async def test_a_budget_expects_finished_pods_too(tmp_path: Path) -> None:
    async with running(tmp_path, "disruption") as cluster:
        await add_pod(cluster, "finished", "Succeeded")
        await add_pod(cluster, "running")
        await add_budget(cluster, minAvailable=1)
        await cluster.until(lambda: cluster.status(PODDISRUPTIONBUDGETS, "w").get("currentHealthy") == 1)
        assert cluster.status(PODDISRUPTIONBUDGETS, "w")["expectedPods"] == 2


@pytest.mark.parametrize(
    ("kind", "message"),
    [
        ("DaemonSet", "daemonsets.apps does not implement the scale subresource"),
        ("ReplicaSet", 'found no controllers for pod "p"'),
    ],
)
async def test_a_budget_whose_scale_is_unknown_says_why(tmp_path: Path, kind: str, message: str) -> None:
    async with running(tmp_path, "disruption") as cluster:
        owner = {"apiVersion": "apps/v1", "kind": kind, "name": "w", "uid": "u", "controller": True}
        await add_pod(cluster, "p", ownerReferences=[owner])
        await add_budget(cluster, maxUnavailable=1)

        def failures() -> list[str]:
            conditions = cluster.status(PODDISRUPTIONBUDGETS, "w").get("conditions") or []
            return [condition["message"] for condition in conditions if condition["reason"] == "SyncFailed"]

        assert await cluster.until(failures) == [message]


async def test_a_disruption_that_never_came_is_taken_back(tmp_path: Path) -> None:
    async with running(tmp_path, "disruption") as cluster:
        await add_pod(cluster, "p")
        condition = {"type": "DisruptionTarget", "status": "True", "lastTransitionTime": "2020-01-01T00:00:00Z"}
        await cluster.patch(PODS, "p", {"status": {"conditions": [condition]}}, "status")
        await cluster.until(
            lambda: (meta.condition(cluster.get(PODS, "p"), "DisruptionTarget") or {}).get("status") == "False"
        )


async def test_endpoints_group_ports_by_the_pods_that_serve_them(tmp_path: Path) -> None:
    async with running(tmp_path, "endpoint") as cluster:
        await add_pod(cluster, "both", ports=("a", "b"))
        await add_pod(cluster, "one", ports=("a",))
        await add_service(
            cluster, [{"name": "a", "port": 1, "targetPort": "a"}, {"name": "b", "port": 2, "targetPort": "b"}]
        )

        def sizes() -> list[tuple[int, int]]:
            subsets = cluster.get(ENDPOINTS, "w").get("subsets") or []
            return [(len(subset["ports"]), len(subset.get("addresses") or [])) for subset in subsets]

        await cluster.until(lambda: sizes() == [(1, 2), (1, 1)])


async def test_an_update_of_deleted_endpoints_is_a_conflict_and_not_a_creation(tmp_path: Path) -> None:
    """The controller sends such an update when its cache is behind."""
    async with running(tmp_path, "endpoint") as cluster:
        await add_service(cluster)
        cached = await cluster.until(lambda: cluster.get(ENDPOINTS, "w"))
        await cluster.delete(SERVICES, "w")
        await cluster.until(lambda: not cluster.get(ENDPOINTS, "w"))
        with pytest.raises(status.ApiError) as refused:
            await cluster.client.update(ENDPOINTS, cached)
        assert status.is_conflict(refused.value), refused.value


async def test_a_slice_is_reused_and_leaves_out_a_pod_whose_node_is_gone(tmp_path: Path) -> None:
    async with running(tmp_path, "endpointslice") as cluster:
        await cluster.create(NODES, {"metadata": {"name": "here"}})
        await add_service(cluster)
        (placeholder,) = await cluster.until(lambda: cluster.all(ENDPOINTSLICES))
        await add_pod(cluster, "lost", node="gone")
        await add_pod(cluster, "fine", node="here")
        assert [one["nodeName"] for one in await cluster.until(lambda: endpoints(cluster))] == ["here"]
        assert [meta.uid(one) for one in cluster.all(ENDPOINTSLICES)] == [meta.uid(placeholder)]


async def test_a_mirrored_slice_follows_its_endpoints_to_their_new_uid(tmp_path: Path) -> None:
    async with running(tmp_path, "endpointslicemirroring") as cluster:
        await cluster.create(
            SERVICES, {"metadata": {"name": "w"}, "spec": {"clusterIP": "None", "ports": [{"port": 80}]}}
        )
        subsets = [{"addresses": [{"ip": "10.0.0.1"}], "ports": [{"port": 80}]}]
        source = await cluster.create(ENDPOINTS, {"metadata": {"name": "w"}, "subsets": subsets})
        (mirrored,) = await cluster.until(lambda: cluster.all(ENDPOINTSLICES))
        earlier = meta.controller_reference(source, "v1", "Endpoints") | {"uid": "earlier"}
        await cluster.patch(ENDPOINTSLICES, meta.name(mirrored), {"metadata": {"ownerReferences": [earlier]}})
        await cluster.until(
            lambda: [
                one for one in cluster.all(ENDPOINTSLICES) if one != mirrored and meta.is_controlled_by(one, source)
            ]
        )


async def test_automatic_hints_share_the_endpoints_as_the_zones_share_the_cpu(tmp_path: Path) -> None:
    async with running(tmp_path, "endpointslice") as cluster:
        for zone in ("a", "b"):
            node_status = {"allocatable": {"cpu": "2"}, "conditions": [{"type": "Ready", "status": "True"}]}
            await cluster.create(
                NODES,
                {"metadata": {"name": zone, "labels": {"topology.kubernetes.io/zone": zone}}, "status": node_status},
            )
        await add_service(cluster, annotations={"service.kubernetes.io/topology-mode": "Auto"})
        await cluster.until(lambda: cluster.messages("TopologyAwareHintsDisabled"))
        for number, node in enumerate("aaab"):
            await add_pod(cluster, f"p{number}", node=node)

        def hinted() -> list[str]:
            return sorted(one["hints"]["forZones"][0]["name"] for one in endpoints(cluster) if "hints" in one)

        await cluster.until(lambda: hinted() == ["a", "a", "b", "b"])
