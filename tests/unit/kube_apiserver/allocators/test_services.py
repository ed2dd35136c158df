"""Addresses and node ports over an etcd made of a dict: unique, given back, refused in upstream's words."""

import ipaddress
import random
from types import SimpleNamespace
from typing import Any

import pytest

from kubette.apimachinery.status import ApiError
from kubette.kube_apiserver.allocators import needs
from kubette.kube_apiserver.allocators.addresses import Addresses, static_band
from kubette.kube_apiserver.allocators.node_ports import NodePorts
from kubette.kube_apiserver.allocators.ranges import ServiceRanges
from kubette.kube_apiserver.allocators.services import ServiceAllocators


class Etcd:
    """The three calls of the client that the allocator makes."""

    def __init__(self) -> None:
        self.data: dict[bytes, tuple[bytes, int]] = {}
        self.revision = 0

    async def range(self, key: bytes, range_end: bytes = b"", keys_only: bool = False) -> Any:
        found = [k for k in sorted(self.data) if k == key or (range_end and key <= k < range_end)]
        return SimpleNamespace(
            kvs=[SimpleNamespace(key=k, value=self.data[k][0], mod_revision=self.data[k][1]) for k in found]
        )

    async def put_if(self, key: bytes, value: bytes, mod_revision: int) -> Any:
        if self.data.get(key, (b"", 0))[1] != mod_revision:
            return SimpleNamespace(succeeded=False)
        self.revision += 1
        self.data[key] = (value, self.revision)
        return SimpleNamespace(succeeded=True)

    async def delete(self, key: bytes) -> None:
        self.data.pop(key, None)


def allocators(etcd: Etcd, cidr: str = "10.96.0.0/24", lister: Any = None) -> ServiceAllocators:
    rng = random.Random(7)
    ranges = ServiceRanges(ipaddress.ip_network(cidr), lister)
    addresses = Addresses(etcd, "/registry", ranges, lambda: "2026-11-22T00:00:00Z", lambda: "uid", rng)
    return ServiceAllocators(addresses, NodePorts(etcd, "/registry", range(30000, 30004), rng))


def service(name: str, **spec: Any) -> dict[str, Any]:
    return {
        "metadata": {"name": name, "namespace": "default"},
        "spec": {"type": "ClusterIP", "ports": [{"port": 80}], **spec},
    }


async def create(
    allocator: ServiceAllocators, obj: dict[str, Any], old: dict[str, Any] | None = None, dry_run: bool = False
) -> dict[str, Any]:
    async def write(reservation):
        await reservation.fill_in(obj, old)
        reservation.replaces(needs.holdings(old), obj)
        return obj

    return await allocator.write(write, dry_run)


async def remove(allocator: ServiceAllocators, obj: dict[str, Any]) -> None:
    async def write(reservation):
        reservation.replaces(needs.holdings(obj), None)

    await allocator.write(write, False)


async def test_every_service_gets_its_own_address_until_the_range_is_full() -> None:
    allocator = allocators(Etcd(), "10.96.0.0/27")
    given = [(await create(allocator, service(f"s{i}")))["spec"]["clusterIP"] for i in range(30)]
    assert len(set(given)) == 30
    # The band for people's own choices is used last.
    assert all(int(ip.rsplit(".", 1)[1]) > static_band(32) for ip in given[:14])
    with pytest.raises(ApiError, match="range is full"):
        await create(allocator, service("one-too-many"))


class ServiceCIDRs:
    """A lister that has these objects."""

    def __init__(self, *objects: dict[str, Any]) -> None:
        self._objects = objects

    async def list(self, group: str, resource: str) -> list[dict[str, Any]]:
        return list(self._objects)


def service_cidr(name: str, cidr: str, ready: str = "True", **metadata: str) -> dict[str, Any]:
    conditions = [{"type": "Ready", "status": ready}] if ready else []
    return {"metadata": {"name": name, **metadata}, "spec": {"cidrs": [cidr]}, "status": {"conditions": conditions}}


@pytest.mark.parametrize(
    ("stored", "usable"),
    [
        ([], ["10.96.0.0/24"]),
        ([service_cidr("kubernetes", "10.1.0.0/24")], ["10.1.0.0/24"]),
        ([service_cidr("kubernetes", "10.96.0.0/24", "False")], []),
        ([service_cidr("kubernetes", "10.96.0.0/24", deletionTimestamp="2026-11-22T00:00:00Z")], []),
        (
            [service_cidr("a", "10.2.0.0/24", ""), service_cidr("kubernetes", "10.1.0.0/24")],
            ["10.1.0.0/24", "10.2.0.0/24"],
        ),
        ([service_cidr("six", "fd00::/112")], ["10.96.0.0/24"]),
    ],
)
async def test_the_flag_counts_only_while_the_default_service_cidr_is_missing(
    stored: list[dict[str, Any]], usable: list[str]
) -> None:
    ranges = allocators(Etcd(), "10.96.0.0/24", ServiceCIDRs(*stored)).addresses.ranges
    assert [str(network) for network in await ranges.usable()] == usable


async def test_a_full_range_is_followed_by_one_that_was_added() -> None:
    added = ServiceCIDRs(service_cidr("early", "10.1.0.0/28", "False"), service_cidr("more", "10.2.0.0/28"))
    allocator = allocators(Etcd(), "10.96.0.0/28", added)
    given = [(await create(allocator, service(f"s{i}")))["spec"]["clusterIP"] for i in range(15)]
    assert [ip.startswith("10.96.0.") for ip in given] == [True] * 14 + [False]
    assert given[-1].startswith("10.2.0.")
    assert (await create(allocator, service("chosen", clusterIP="10.2.0.9")))["spec"]["clusterIP"] == "10.2.0.9"


async def test_the_addresses_in_use_are_not_read_for_each_new_service() -> None:
    class CountingEtcd(Etcd):
        keys_read = 0

        async def range(self, key: bytes, range_end: bytes = b"", keys_only: bool = False) -> Any:
            found = await super().range(key, range_end, keys_only)
            self.keys_read += len(found.kvs)
            return found

    etcd = CountingEtcd()
    allocator = allocators(etcd, "10.96.0.0/12")
    for number in range(20):
        await create(allocator, service(f"s{number}"))
    assert (len(etcd.data), etcd.keys_read) == (20, 0)


async def test_a_chosen_address_is_refused_when_taken_or_outside() -> None:
    allocator = allocators(Etcd())
    await create(allocator, service("a", clusterIP="10.96.0.10"))
    with pytest.raises(ApiError, match="failed to allocate IP 10.96.0.10: provided IP is already allocated"):
        await create(allocator, service("b", clusterIP="10.96.0.10"))
    for address in ("10.1.0.1", "10.96.0.0", "10.96.0.255"):
        with pytest.raises(ApiError, match="is not in the valid range"):
            await create(allocator, service("c", clusterIP=address))
    headless = await create(allocator, service("d", clusterIP="None"))
    assert headless["spec"]["clusterIP"] == "None"


async def test_what_a_failed_or_dry_write_took_is_free_again() -> None:
    etcd = Etcd()
    allocator = allocators(etcd)

    async def failing(reservation) -> None:
        await reservation.fill_in(service("a", type="NodePort"), None)
        raise RuntimeError("validation failed")

    with pytest.raises(RuntimeError):
        await allocator.write(failing, False)
    await create(allocator, service("b", type="NodePort"), dry_run=True)
    assert not [k for k in etcd.data if b"ipaddresses" in k]
    ports = [
        (await create(allocator, service(f"n{i}", type="NodePort")))["spec"]["ports"][0]["nodePort"] for i in range(4)
    ]
    assert sorted(ports) == [30000, 30001, 30002, 30003]
    with pytest.raises(ApiError, match="failed to allocate a nodePort: range is full"):
        await create(allocator, service("full", type="NodePort"))


async def test_node_ports_are_bounded_and_unique() -> None:
    allocator = allocators(Etcd())
    await create(allocator, service("a", type="NodePort", ports=[{"port": 80, "nodePort": 30001}]))
    with pytest.raises(
        ApiError, match=r"spec.ports\[0\].nodePort: Invalid value: 30001: provided port is already allocated"
    ):
        await create(allocator, service("b", type="NodePort", ports=[{"port": 80, "nodePort": 30001}]))
    with pytest.raises(ApiError, match="The range of valid ports is 30000-30003"):
        await create(allocator, service("c", type="NodePort", ports=[{"port": 80, "nodePort": 80}]))


async def test_an_update_keeps_what_it_leaves_out_and_frees_what_it_gives_up() -> None:
    etcd = Etcd()
    allocator = allocators(etcd)
    old = await create(allocator, service("a", type="NodePort"))
    kept = await create(allocator, service("a", type="NodePort"), old)
    assert kept["spec"]["clusterIP"] == old["spec"]["clusterIP"]
    assert kept["spec"]["ports"] == old["spec"]["ports"]
    await create(allocator, service("a", type="ClusterIP"), kept)
    again = await create(
        allocator, service("b", type="NodePort", ports=[{"port": 80, "nodePort": old["spec"]["ports"][0]["nodePort"]}])
    )
    await remove(allocator, again)
    gone = await create(allocator, service("a", type="ExternalName", externalName="x.example"), old)
    assert "clusterIP" not in gone["spec"]
    assert not [k for k in etcd.data if b"ipaddresses" in k]


async def test_a_load_balancer_that_keeps_addresses_has_a_port_for_health_checks() -> None:
    allocator = allocators(Etcd())
    balanced = service("a", type="LoadBalancer", externalTrafficPolicy="Local")
    spec = (await create(allocator, balanced))["spec"]
    assert {spec["healthCheckNodePort"], spec["ports"][0]["nodePort"]} < {30000, 30001, 30002, 30003}
    await remove(allocator, balanced)
    others = [await create(allocator, service(f"n{index}", type="NodePort")) for index in range(4)]
    assert len({one["spec"]["ports"][0]["nodePort"] for one in others}) == 4


async def test_one_port_of_two_protocols_has_one_node_port() -> None:
    ports = [{"port": 53, "protocol": "UDP"}, {"port": 53, "protocol": "TCP"}, {"port": 80, "protocol": "TCP"}]
    udp, tcp, web = (
        port["nodePort"]
        for port in (await create(allocators(Etcd()), service("dns", type="NodePort", ports=ports)))["spec"]["ports"]
    )
    assert udp == tcp != web


async def test_ports_stay_taken_when_the_range_is_moved() -> None:
    etcd = Etcd()
    await NodePorts(etcd, "/registry", range(30000, 30004), random.Random()).take(service("a"), [30000, 30003], 0)
    moved = NodePorts(etcd, "/registry", range(30002, 30010), random.Random())
    assert (await moved.stored())[0] == {30000, 30003}
    await moved.release([30000])
    assert (await moved.stored())[0] == {30003}
