"""Finds the machines that have gone silent, as a cloud's load balancer does with its health checks of the nodes.

A check connects to kube-proxy's health port. A refusal counts as a response, because a published port also works on a
machine without kube-proxy.
"""

import asyncio
from collections.abc import Callable, Sequence

from kubette.machines import spec
from kubette.machines.gateway.forwarding import CONNECT_TIMEOUT_S
from kubette.machines.gateway.load_balancer import FALL

_HEALTH_PORT = 10256


class NodeHealth:
    """Counts the checks that each machine has failed in a row. `on_silent` is called when one goes silent."""

    def __init__(self, on_silent: Callable[[str], None]) -> None:
        self._on_silent = on_silent
        self._failures: dict[str, int] = {}

    def is_silent(self, machine: str) -> bool:
        return self._failures.get(machine, 0) >= FALL

    async def check(self, machines: Sequence[spec.Machine]) -> None:
        """Check these machines once, and forget all others."""
        results = await asyncio.gather(*(_responds(machine.address) for machine in machines))
        failed = [machine.name for machine, responds in zip(machines, results, strict=True) if not responds]
        self._failures = {name: self._failures.get(name, 0) + 1 for name in failed}
        for name in failed:
            if self._failures[name] == FALL:
                self._on_silent(name)


async def _responds(address: str) -> bool:
    try:
        async with asyncio.timeout(CONNECT_TIMEOUT_S):
            transport, _ = await asyncio.get_running_loop().create_connection(asyncio.Protocol, address, _HEALTH_PORT)
    except OSError as error:
        return isinstance(error, ConnectionError)
    transport.close()
    return True
