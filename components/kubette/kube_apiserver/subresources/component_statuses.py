"""Serves the deprecated `componentstatuses`, which `kubectl get cs` still reads. Each request probes the scheduler, the
controller manager and etcd.
"""

import asyncio
import re

from kubette.apimachinery import status
from kubette.apimachinery.objects import Object
from kubette.component_base.crypto import tls
from kubette.component_base.http import http1
from kubette.etcd_client import EtcdError
from kubette.kube_apiserver.core import Call
from kubette.kube_apiserver.filters.answer import Answer
from kubette.kube_apiserver.proxying.kubelet_location import Location
from kubette.kube_apiserver.proxying.node_proxy import connect
from kubette.kube_apiserver.storage.record import Record
from kubette.kube_apiserver.verbs import render

# Upstream asks the two processes on its own machine, by their secure ports, without looking at their certificates.
PORTS = {"scheduler": 10259, "controller-manager": 10257}
TIMEOUT_S = 5.0
DEPRECATED = "v1 ComponentStatus is deprecated in v1.19+"


async def _process(port: int) -> tuple[bool, str]:
    """Probe a local component's /healthz, and return whether it is healthy and its message."""
    location = Location("https", "127.0.0.1", port, "/healthz")
    try:
        async with asyncio.timeout(TIMEOUT_S):
            process = http1.Asking(*await connect(location, tls.client_context(verify=False), "127.0.0.1"))
            try:
                head = await process.get(location.target, location.host)
                said = await process.read_beginning(4096)
            finally:
                process.writer.close()
    except TimeoutError:
        return False, f'Get "https://127.0.0.1:{port}/healthz": context deadline exceeded'
    except (OSError, http1.ProtocolError, status.ApiError) as error:
        why = re.sub(r"^error trying to reach service: ", "", str(error))
        return False, f'Get "https://127.0.0.1:{port}/healthz": {why}'
    return head.status == 200, said.decode(errors="replace").strip() or "ok"


async def _etcd(call: Call) -> tuple[bool, str]:
    try:
        async with asyncio.timeout(TIMEOUT_S):
            await call.core.feed.probe()
    except (EtcdError, TimeoutError) as error:
        return False, str(error) or "context deadline exceeded"
    return True, "ok"


async def _of(call: Call, name: str) -> Object:
    healthy, message = await (_etcd(call) if name == "etcd-0" else _process(PORTS[name]))
    condition = {"type": "Healthy", "status": "True" if healthy else "False"}
    condition["message"] = message
    if not healthy:
        condition["error"] = message
        condition["message"] = ""
    return {"kind": "ComponentStatus", "apiVersion": "v1", "metadata": {"name": name}, "conditions": [condition]}


async def list_all(call: Call) -> Answer:
    call.warn(DEPRECATED)
    found = await asyncio.gather(*(_of(call, name) for name in (*PORTS, "etcd-0")))
    return render.many(call, [_record(one) for one in found], {})


async def get_one(call: Call) -> Answer:
    call.warn(DEPRECATED)
    if call.info.name not in (*PORTS, "etcd-0"):
        raise status.not_found("componentstatuses", call.info.name)
    return render.one(call, _record(await _of(call, call.info.name)))


def _record(obj: Object) -> Record:
    return Record(obj["metadata"]["name"], 0, render.encode(obj))
