"""Writes the API server's own caveats, as events about the Service `kubernetes`."""

from kubette.api import caveats
from kubette.apimachinery import k8s, timestamps
from kubette.apimachinery.status import ApiError
from kubette.component_base import logs
from kubette.etcd_client import EtcdError
from kubette.kube_apiserver.bootstrap.loopback import Loopback
from kubette.kube_apiserver.core import Core
from kubette.stdx import polling

log = logs.logger(__name__)

_PATIENCE_S = 60.0


async def record(core: Core, name: str, reason: caveats.Reason, message: str) -> None:
    """Write the event, or give up after a minute. Its name is constant, so that several servers record it once."""
    async for _ in polling.Attempts(_PATIENCE_S, 1.0):
        try:
            await Loopback(core).ensure("", "events", _event(name, reason, message, core.clock.wall()))
            return
        except (ApiError, EtcdError) as error:
            log.v(2, "Failed to record a caveat", err=error)


def _event(name: str, reason: caveats.Reason, message: str, wall: float) -> k8s.Event:
    stamp = timestamps.format_time(wall)
    return {
        "apiVersion": "v1",
        "kind": "Event",
        "metadata": {"name": f"kubernetes.{name}", "namespace": "default", "labels": {caveats.LABEL: "true"}},
        "involvedObject": {"apiVersion": "v1", "kind": "Service", "namespace": "default", "name": "kubernetes"},
        "type": "Warning",
        "reason": reason.value,
        "message": message,
        "source": {"component": "kube-apiserver"},
        "count": 1,
        "firstTimestamp": stamp,
        "lastTimestamp": stamp,
    }
