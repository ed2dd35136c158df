"""Allocates node ports, which all API servers share through etcd. As upstream, they are bits of the RangeAllocation
`/registry/ranges/servicenodeports`, changed by compare-and-swap.
"""

import base64
import random
from collections.abc import Collection, Sequence

import orjson

from kubette.apimachinery import field_errors, k8s, meta, status
from kubette.apimachinery.objects import Object
from kubette.etcd_client.client import Client
from kubette.kube_apiserver.allocators.needs import range_text
from kubette.kube_apiserver.storage import record

_SWAP_ATTEMPTS = 64  # as many servers as could ever write at once


def _decoded(allocation: Object) -> set[int]:
    """Return the allocated ports. The bitmap names its own range, because the flag may have changed since."""
    first = int(allocation.get("range", "").partition("-")[0] or 0)
    bits = f"{int.from_bytes(base64.b64decode(allocation.get('data') or ''), 'big'):b}"
    return {first + offset for offset, bit in enumerate(reversed(bits)) if bit == "1"}


def _encoded(used: set[int], ports: range) -> dict[str, object]:
    bits = sum(1 << (port - ports[0]) for port in used if port in ports)
    data = base64.b64encode(bits.to_bytes((bits.bit_length() + 7) // 8, "big")).decode()
    return {"apiVersion": "v1", "kind": "RangeAllocation", "metadata": {}, "range": range_text(ports), "data": data}


class NodePorts:
    def __init__(self, etcd: Client, prefix: str, ports: range, rng: random.Random) -> None:
        self._etcd = etcd
        self._rng = rng
        self._key = f"{prefix}/ranges/servicenodeports".encode()
        self.range = ports

    async def stored(self) -> tuple[set[int], int]:
        """Return the allocated ports, and the revision for `swap`."""
        found = (await self._etcd.range(self._key)).kvs
        return (_decoded(record.decode(found[0].value)), int(found[0].mod_revision)) if found else (set(), 0)

    async def swap(self, used: set[int], revision: int) -> bool:
        return bool((await self._etcd.put_if(self._key, orjson.dumps(_encoded(used, self.range)), revision)).succeeded)

    async def take(self, service: k8s.Service, asked: Sequence[int], more: int) -> list[int]:
        """Allocate the `asked` ports and `more` free ones, and return the latter.

        Raises Invalid for an unavailable port.
        """
        for _ in range(_SWAP_ATTEMPTS):
            used, revision = await self.stored()
            for port in asked:
                self._check(service, port, used)
            chosen = self._choose(used | {*asked}, more)
            if await self.swap(used | {*asked, *chosen}, revision):
                return chosen
        raise status.server_timeout("services", "allocate node ports")

    async def release(self, ports: Collection[int]) -> None:
        for _ in range(_SWAP_ATTEMPTS):
            used, revision = await self.stored()
            if await self.swap(used - {*ports}, revision):
                return
        raise status.server_timeout("services", "release node ports")

    def _check(self, service: k8s.Service, port: int, used: set[int]) -> None:
        if port not in self.range:
            why = f"provided port is not in the valid range. The range of valid ports is {range_text(self.range)}"
        elif port in used:
            why = "provided port is already allocated"
        else:
            return
        ports = service["spec"].get("ports") or []
        index = next((i for i, p in enumerate(ports) if p.get("nodePort") == port), None)
        path = f"spec.ports[{index}].nodePort" if index is not None else "spec.healthCheckNodePort"
        raise status.invalid("Service", meta.name(service), [field_errors.invalid(path, port, why)])

    def _choose(self, used: set[int], count: int) -> list[int]:
        free = [port for port in self.range if port not in used] if count else []
        if len(free) < count:
            raise status.internal("failed to allocate a nodePort: range is full")
        return self._rng.sample(free, count)
