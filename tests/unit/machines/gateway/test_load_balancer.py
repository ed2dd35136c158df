"""The balancer before several API servers: whose connections are cut, and when."""

import asyncio
import types

import pytest
from aiohttp import web

from harness.processes.ports import free_port
from kubette.component_base.http import http_server
from kubette.machines import spec
from kubette.machines.gateway import host_bindings, load_balancer
from kubette.machines.gateway.load_balancer import FALL, LoadBalancer


def test_connections_leave_a_server_that_does_not_answer_once_another_does() -> None:
    cut: list[str] = []
    balancer = LoadBalancer(spec.plan("ha", 3, 0, "v1.37.0").control_planes[:2], cut.append)
    first, second = balancer.backends
    balancer.note(first, is_well=True)
    cut.clear()
    for _ in range(FALL):
        balancer.note(first, is_well=False)
    assert cut == []  # slow, but there is no other
    assert balancer.candidates()[0][0] in ("controlplane", "controlplane02")
    balancer.note(second, is_well=True)
    assert cut == ["controlplane"]
    assert [name for name, _, _ in balancer.candidates()] == ["controlplane02", "controlplane"]
    balancer.note(first, is_well=True)
    for _ in range(FALL):
        balancer.note(second, is_well=False)
    assert cut == ["controlplane", "controlplane02"]


def test_control_planes_that_are_added_or_removed_are_followed() -> None:
    cut: list[str] = []
    first, second, third = spec.plan("ha", 3, 0, "v1.37.0").control_planes
    balancer = LoadBalancer([first], cut.append)
    balancer.set_machines([second, third])
    assert {machine for machine, _, _ in balancer.candidates()} == {second.name, third.name}
    assert cut == [first.name]


def test_a_node_port_tries_a_silent_machine_last_and_the_others_take_turns() -> None:
    cluster = spec.plan("test", 1, 3, "v1.37.0")
    port = host_bindings.Destination(host_bindings.NODE_PORT, 30080)
    for turn, workers in enumerate((["node02", "node03"], ["node03", "node02"])):
        found = host_bindings.candidates_by_health(port, cluster, {"node01"}, turn)
        assert [machine for machine, _, _ in found] == [*workers, "controlplane", "node01"]


@pytest.mark.parametrize(
    ("state", "is_cut_at_last"),
    [("[-]shutdown failed", False), ("closed", False), ("[-]etcd failed", True), ("waits for etcd", True)],
)
async def test_a_server_that_is_not_ready_is_drained(state: str, is_cut_at_last: bool, monkeypatch) -> None:
    async def readyz(_: web.Request) -> web.Response:
        if state == "waits for etcd":
            await asyncio.Event().wait()
        return web.Response(status=500, text=state)

    app = web.Application()
    app.router.add_get("/readyz", readyz)
    monkeypatch.setattr(load_balancer, "CHECK_TIMEOUT_S", 0.3)
    monkeypatch.setattr(load_balancer, "RECHECK_INTERVAL_S", 0)
    async with http_server.serving(app, "127.0.0.1", 0) as port:
        found = types.SimpleNamespace(api_port=free_port() if state == "closed" else port)
        machines = [types.SimpleNamespace(name=name, address="127.0.0.1", found=found) for name in ("ill", "well")]
        cut: list[str] = []
        balancer = LoadBalancer(machines, cut.append)
        ill, well = balancer.backends
        balancer.note(ill, is_well=True)
        balancer.note(well, is_well=True)
        await balancer._check(ill, None)
        ill.line.close()
    assert [balancer.candidates()[0][0] for _ in machines] == ["well", "well"]
    assert cut == []
    monkeypatch.setattr(load_balancer, "_DRAIN_S", 0)
    balancer.note(well, is_well=True)
    assert bool(cut) == is_cut_at_last
