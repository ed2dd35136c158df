"""What load balancers are told about a Service whose traffic stays on its node."""

import json
from typing import Any

import aiohttp

from harness.processes.ports import free_port
from kubette.kube_proxy.change_tracker import service_ports
from kubette.kube_proxy.health_checks import HealthChecks


async def _ask(port: int) -> tuple[int, Any]:
    async with aiohttp.ClientSession() as session, session.get(f"http://127.0.0.1:{port}/") as answer:
        return answer.status, json.loads(await answer.read())


async def test_a_node_is_healthy_while_it_has_endpoints() -> None:
    port = free_port()
    spec = {
        "type": "LoadBalancer",
        "clusterIP": "10.96.0.5",
        "externalTrafficPolicy": "Local",
        "healthCheckNodePort": port,
        "ports": [{"name": "http", "port": 80}, {"name": "without-endpoints", "port": 81}],
    }
    service = {"metadata": {"name": "web", "namespace": "default"}, "spec": spec}
    labels = {"kubernetes.io/service-name": "web"}
    slice_ = {
        "metadata": {"namespace": "default", "labels": labels},
        "ports": [{"name": "http", "port": 80}],
        "endpoints": [{"addresses": ["10.244.1.2"], "nodeName": "n1"}],
    }
    checks = HealthChecks(lambda: True)
    try:
        await checks.apply(service_ports([service], [slice_], "n1"))
        assert await _ask(port) == (
            200,
            {"service": {"namespace": "default", "name": "web"}, "localEndpoints": 1, "serviceProxyHealthy": True},
        )
        await checks.apply(service_ports([service], [slice_], "n2"))
        status, body = await _ask(port)
        assert (status, body["localEndpoints"]) == (503, 0)
    finally:
        await checks.close()
