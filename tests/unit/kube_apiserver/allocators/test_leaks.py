"""What is allocated is what the Services have: whatever meets their writes, and after a repair whatever was done to
etcd.
"""

import asyncio
import contextlib
import json
import random

import pytest

from harness.kube_api import api_in_process
from kubette.kube_apiserver.allocators import findings, needs

SERVICES = "/api/v1/namespaces/default/services"
ADDRESSES = "/apis/networking.k8s.io/v1/ipaddresses"
MERGE = "application/merge-patch+json"


@pytest.fixture
async def api(tmp_path):
    async with api_in_process.serving(tmp_path, ["--service-node-port-range=30000-30050"]) as serving:
        yield serving


def service(name, **spec):
    return {
        "apiVersion": "v1",
        "kind": "Service",
        "metadata": {"name": name},
        "spec": {"type": "NodePort", "ports": [{"port": 80}], **spec},
    }


async def allocated(api):
    return needs.Holdings(
        set(await api.app.allocators.addresses.stored()), (await api.app.allocators.ports.stored())[0]
    )


async def used(api):
    total = needs.Holdings()
    for one in (await api("GET", SERVICES)).body["items"]:
        assert needs.holdings(one) - total == needs.holdings(one), "two Services have the same"
        total |= needs.holdings(one)
    return total


async def warnings(api):
    return sorted((one["reason"], one["message"]) for one in (await api("GET", "/api/v1/events")).body["items"])


async def repair(api):
    await api.app.repair.look()
    await api.app.repair.look()


def slow_down(etcd, rng):
    """Each call takes some turns of the loop on its way there, and some on its way back."""

    def slow(call):
        async def slowly(*args, **keywords):
            for _ in range(rng.randrange(3)):
                await asyncio.sleep(0)
            answer = await call(*args, **keywords)
            for _ in range(rng.randrange(1, 4)):
                await asyncio.sleep(0)
            return answer

        return slowly

    for name in ("range", "put_if", "delete_if", "delete"):
        setattr(etcd, name, slow(getattr(etcd, name)))


def any_write(api, rng):
    name = f"s{rng.randrange(3)}"
    path, query = f"{SERVICES}/{name}", {"dryRun": "All"} if rng.random() < 0.1 else {}
    wanted = service(
        name,
        **rng.choice(
            [{}, {"type": "ClusterIP"}, {"clusterIP": "10.96.0.10"}, {"ports": [{"port": 81, "nodePort": 30001}]}]
        ),
    )
    patch = rng.choice(
        [
            {"spec": wanted["spec"]},
            {"metadata": {"finalizers": ["example.com/hold"]}},
            {"metadata": {"finalizers": None}},
        ]
    )
    applied = {
        "content_type": "application/apply-patch+yaml",
        "query": query | {"fieldManager": "test", "force": "true"},
    }
    return rng.choice(
        [
            lambda: api("POST", SERVICES, wanted, query=query),
            lambda: api("PUT", path, wanted, query=query),
            lambda: api("PATCH", path, wanted, **applied),
            lambda: api("PATCH", path, patch, content_type=MERGE, query=query),
            lambda: api("DELETE", path, query=query),
        ]
    )()


@pytest.mark.parametrize("seed", range(4))
async def test_writes_that_race_and_clients_that_hang_up_leave_nothing_behind(api, seed):
    rng = random.Random(seed)
    slow_down(api.app.client, rng)
    codes = set()
    for _ in range(25):
        requests = [asyncio.create_task(any_write(api, rng)) for _ in range(4)]
        for _ in range(rng.randrange(20)):
            await asyncio.sleep(0)
        requests[0].cancel()
        for request in requests:
            with contextlib.suppress(asyncio.CancelledError):
                codes.add((await request).status)
        await asyncio.gather(
            *(task for task in asyncio.all_tasks() if task.get_name() == "service-write"), return_exceptions=True
        )
        assert await allocated(api) == await used(api)
    assert {200, 201, 422} <= codes <= {200, 201, 404, 409, 422}


async def test_the_last_finalizer_frees_what_the_service_had(api):
    held = service("held") | {"metadata": {"name": "held", "finalizers": ["example.com/hold"]}}
    await api("POST", SERVICES, held)
    await api("DELETE", f"{SERVICES}/held")
    assert await allocated(api) == await used(api) != needs.Holdings()
    await api("PATCH", f"{SERVICES}/held", {"metadata": {"finalizers": None}}, content_type=MERGE)
    assert await allocated(api) == needs.Holdings()


async def test_what_a_dead_server_took_is_freed_when_no_request_can_be_under_way(api, monkeypatch):
    wanted = service("dns", clusterIP="10.96.0.10", ports=[{"port": 53, "nodePort": 30003}]) | {
        "metadata": {"name": "dns", "namespace": "default"}
    }
    await api.app.allocators.addresses.take(wanted, "10.96.0.10")
    await api.app.allocators.ports.take(wanted, [30003], 0)
    await repair(api)
    assert (await api("POST", SERVICES, wanted)).status == 422

    monkeypatch.setattr("kubette.stdx.cluster_time.lead_s", lambda: findings.GRACE_S)
    await api.app.repair.look()
    assert await warnings(api) == [
        ("IPAddressNotAllocated", "IPAddress: 10.96.0.10 for Service default/dns appears to have leaked: cleaning up")
    ]
    assert (await api("POST", SERVICES, wanted)).status == 201


async def test_what_a_service_has_is_taken_again(api):
    await api("POST", SERVICES, service("web", clusterIP="10.96.0.7", ports=[{"port": 80, "nodePort": 30007}]))
    assert (await api("DELETE", f"{ADDRESSES}/10.96.0.7")).status == 200
    await api.app.client.delete(b"/registry/ranges/servicenodeports")
    await api.app.repair.look()
    assert await allocated(api) == needs.Holdings(), "one look may have met a write under way"
    await api.app.repair.look()
    assert await allocated(api) == needs.Holdings({"10.96.0.7"}, {30007})
    assert await warnings(api) == [
        ("ClusterIPNotAllocated", "Cluster IP [IPv4]: 10.96.0.7 is not allocated; repairing"),
        ("PortNotAllocated", "Port 30007 is not allocated; repairing"),
    ]


async def test_addresses_of_others_are_left_alone(api, monkeypatch):
    parent = {"group": "gateway.networking.k8s.io", "resource": "gateways", "namespace": "default", "name": "door"}
    assert (
        await api("POST", ADDRESSES, {"metadata": {"name": "10.96.0.9"}, "spec": {"parentRef": parent}})
    ).status == 201
    await api.app.client.put(b"/registry/ipaddresses/10.96.0.8", b"k8s:enc:aescbc:v1:key:secret")
    monkeypatch.setattr(findings, "GRACE_S", 0.0)
    await repair(api)
    assert (await allocated(api)).addresses == {"10.96.0.8", "10.96.0.9"}


async def test_services_that_were_written_past_the_api_are_told_once_what_is_wrong(api):
    await api("POST", SERVICES, service("web", clusterIP="10.96.0.7", ports=[{"port": 80, "nodePort": 30007}]))
    for name, address, port in (("wed", "10.96.0.7", 30007), ("far", "10.1.0.1", 80)):
        one = service(name, clusterIP=address, ports=[{"port": 80, "nodePort": port}]) | {
            "metadata": {"name": name, "namespace": "default"}
        }
        await api.app.client.put(f"/registry/services/specs/default/{name}".encode(), json.dumps(one).encode())
    await repair(api)
    await repair(api)
    assert [reason for reason, _ in await warnings(api)] == [
        "ClusterIPAlreadyAllocated",
        "ClusterIPOutOfRange",
        "PortAlreadyAllocated",
        "PortOutOfRange",
    ]
    assert (await api("GET", f"{ADDRESSES}/10.96.0.7")).body["spec"]["parentRef"]["name"] == "web"


async def test_a_service_that_cannot_be_read_keeps_what_it_has(api, monkeypatch):
    await api("POST", SERVICES, service("web"))
    before = await allocated(api)
    await repair(api)
    await api.app.client.put(b"/registry/services/specs/default/web", b"k8s:enc:aescbc:v1:lost:secret")
    monkeypatch.setattr(findings, "GRACE_S", 0.0)
    for _ in range(2):
        with pytest.raises(Exception, match="encrypted data"):
            await api.app.repair.look()
    assert await allocated(api) == before
