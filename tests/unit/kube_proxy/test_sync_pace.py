"""How long a change waits for kube-proxy's next sync, and what a long wait does to its health."""

import asyncio
import types

import pytest
from aiohttp.test_utils import TestClient, TestServer

from harness.kube_api import controllers_in_process
from kubette.apimachinery import timestamps
from kubette.client import resources
from kubette.component_base import version
from kubette.component_base.monitoring.metrics import Registry
from kubette.kube_proxy import health_server, proxier
from kubette.kube_proxy.node_watch import NodeChangedError
from kubette.program_options.kube_proxy import config
from kubette.stdx.ip_family import IPV4
from kubette.stdx.tasks import Scope

SERVICE = {"metadata": {"name": "web"}, "spec": {"ports": [{"port": 80}]}}
SLICE = {
    "metadata": {"name": "web", "labels": {"kubernetes.io/service-name": "web"}},
    "addressType": "IPv4",
    "ports": [{"port": 80}],
    "endpoints": [{"addresses": ["10.244.1.2"]}],
}


class Machine:
    """Is both the backend and the clock. Its time passes only in syncs and in the pauses between them."""

    def __init__(self, client, sync_s):
        self.refused_s = asyncio.get_running_loop().create_future()
        self._client = client
        self._sync_s = sync_s
        self._now = 1.0
        self._first_sync_ended_at = None

    def monotonic(self):
        return self._now

    wall = monotonic

    async def sleep(self, seconds):
        if seconds == proxier.FULL_SYNC_PERIOD_S:
            await asyncio.Event().wait()
        self._now += seconds

    async def prepare(self):
        await self._client.create(resources.SERVICES, "default", SERVICE)

    async def apply(self, ports, pod_network, node_port_ips):
        if self._first_sync_ended_at is None:
            await self._client.create(resources.ENDPOINTSLICES, "default", SLICE)
            self._now += self._sync_s
            self._first_sync_ended_at = self._now
        elif ports[0].endpoints:
            self.refused_s.set_result(self._now - self._first_sync_ended_at)


@pytest.mark.parametrize(
    ("flags", "sync_s", "pause_s"),
    [([], 0.01, 0.01), ([], 5.0, 1.0), (["--iptables-min-sync-period=3s"], 0.01, 3.0)],
)
async def test_the_pause_follows_the_cost_of_a_sync_unless_it_is_set(tmp_path, monkeypatch, flags, sync_s, pause_s):
    settings = config.load(config.flag_set().parse_as(config.Options, flags))
    async with controllers_in_process.running(tmp_path) as cluster, Scope() as scope:
        machine = Machine(cluster.client, sync_s)
        monkeypatch.setattr(proxier, "asyncio", types.SimpleNamespace(Event=asyncio.Event, sleep=machine.sleep))
        scope.start(proxier.Proxier(cluster.client, machine, settings, machine, Registry()).run())
        assert await asyncio.wait_for(machine.refused_s, 30) == pytest.approx(pause_s)


class CrowdedMachine(Machine):
    async def prepare(self):
        ports = [{"name": f"p{port}", "port": port} for port in range(1, 101)]
        await self._client.create(
            resources.SERVICES, "default", {"metadata": {"name": "wide"}, "spec": {"ports": ports}}
        )
        await super().prepare()


async def test_with_a_hundred_ports_the_pause_is_three_times_the_sync(tmp_path, monkeypatch):
    settings = config.load(config.flag_set().parse_as(config.Options, []))
    async with controllers_in_process.running(tmp_path) as cluster, Scope() as scope:
        machine = CrowdedMachine(cluster.client, 0.01)
        monkeypatch.setattr(proxier, "asyncio", types.SimpleNamespace(Event=asyncio.Event, sleep=machine.sleep))
        scope.start(proxier.Proxier(cluster.client, machine, settings, machine, Registry()).run())
        assert await asyncio.wait_for(machine.refused_s, 30) == pytest.approx(0.03)


class BrokenMachine(Machine):
    """Fails every sync. `has_retried` is set after a hundred seconds of that."""

    def __init__(self, client):
        super().__init__(client, 0)
        self.has_retried = asyncio.Event()

    def forget_written(self):
        """Nothing was ever written."""

    async def apply(self, ports, pod_network, node_port_ips):
        if self.monotonic() > 100:
            self.has_retried.set()
            await asyncio.Event().wait()
        raise OSError("the rules are refused")


async def _ask_health(proxy, clock, path, timeout_s):
    app = health_server.application(proxy, [IPV4], timeout_s, clock, Registry())
    async with TestClient(TestServer(app)) as client, client.get(path) as response:
        return response.status, await response.json()


async def test_a_proxy_whose_syncs_keep_failing_becomes_unhealthy(tmp_path, monkeypatch):
    settings = config.load(config.flag_set().parse_as(config.Options, []))
    async with controllers_in_process.running(tmp_path) as cluster, Scope() as scope:
        machine = BrokenMachine(cluster.client)
        monkeypatch.setattr(proxier, "asyncio", types.SimpleNamespace(Event=asyncio.Event, sleep=machine.sleep))
        proxy = proxier.Proxier(cluster.client, machine, settings, machine, Registry())
        scope.start(proxy.run())
        await asyncio.wait_for(machine.has_retried.wait(), 30)
        patient_code, patient = await _ask_health(proxy, machine, "/healthz", timeout_s=120)
        code, health = await _ask_health(proxy, machine, "/livez", timeout_s=60)

    assert (patient_code, patient["lastUpdated"]) == (200, patient["currentTime"])
    assert (code, health["healthy"]) == (503, False)
    assert timestamps.parse_time(health["currentTime"]) - timestamps.parse_time(health["lastUpdated"]) >= 100
    assert health["status"] == {"IPv4": {"lastUpdated": health["lastUpdated"], "healthy": False}}


class IdleMachine(Machine):
    """Signals each sync that knows the node's address."""

    def __init__(self, client):
        super().__init__(client, 0)
        self.addresses = asyncio.Queue()

    async def apply(self, ports, pod_network, node_port_ips):
        if node_port_ips:
            self.addresses.put_nowait(node_port_ips)


@pytest.mark.parametrize("change", ["address", "deletion"])
async def test_since_1_37_the_proxy_exits_when_its_node_changes(tmp_path, monkeypatch, change):
    def status(address):
        return {"status": {"addresses": [{"type": "InternalIP", "address": address}]}}

    monkeypatch.setenv(version.VARIABLE, "v1.37.0")
    flags = ["--hostname-override=a", "--nodeport-addresses=primary"]
    settings = config.load(config.flag_set().parse_as(config.Options, flags))
    async with controllers_in_process.running(tmp_path) as cluster:
        await cluster.client.create(resources.NODES, "", {"metadata": {"name": "a"}, **status("192.0.2.1")})
        machine = IdleMachine(cluster.client)
        proxy = asyncio.create_task(proxier.Proxier(cluster.client, machine, settings, machine, Registry()).run())
        assert await asyncio.wait_for(machine.addresses.get(), 30) == ("192.0.2.1",)
        if change == "address":
            await cluster.client.patch(resources.NODES, "", "a", status("192.0.2.2"), subresource="status")
        else:
            await cluster.client.delete(resources.NODES, "", "a")
        with pytest.raises(NodeChangedError):
            await asyncio.wait_for(proxy, 30)
