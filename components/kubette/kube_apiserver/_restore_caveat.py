"""Records a caveat when etcd was restored under components that kept running.

A restored etcd is at an earlier revision. Upstream's caches and watches do not notice that. They wait for the revision
that they have seen, and show nothing new until their process is restarted. Ours start again by themselves.
"""

import asyncio

from kubette.api import caveats
from kubette.apimachinery import k8s, timestamps
from kubette.apimachinery.status import ApiError
from kubette.component_base import logs
from kubette.etcd_client import EtcdError
from kubette.kube_apiserver.bootstrap.loopback import Loopback
from kubette.kube_apiserver.core import Core
from kubette.stdx import polling

log = logs.logger(__name__)

_MESSAGE = (
    "etcd was restored to an earlier revision, and components that were not restarted have recovered by themselves. "
    "On real servers they would keep their old caches, and new pods would stay Pending. Restore with --bump-revision "
    "and --mark-compacted, and restart the control plane and the kubelets"
)
_PATIENCE_S = 60.0


async def run(core: Core) -> None:
    """Write the event after each such restore, until cancelled."""
    went_back = asyncio.Event()
    core.feed.when_gone_back(went_back.set)
    while True:
        await went_back.wait()
        went_back.clear()
        async for _ in polling.Attempts(_PATIENCE_S, 1.0):
            try:
                await Loopback(core).ensure("", "events", _event(core.clock.wall()))
                break
            except (ApiError, EtcdError) as error:
                log.v(2, "Failed to record a caveat", err=error)


def _event(wall: float) -> k8s.Event:
    """Return the event. Its name is constant, so that several API servers record it once."""
    stamp = timestamps.format_time(wall)
    return {
        "apiVersion": "v1",
        "kind": "Event",
        "metadata": {"name": "kubernetes.restored", "namespace": "default", "labels": {caveats.LABEL: "true"}},
        "involvedObject": {"apiVersion": "v1", "kind": "Service", "namespace": "default", "name": "kubernetes"},
        "type": "Warning",
        "reason": caveats.Reason.RESTORE.value,
        "message": _MESSAGE,
        "source": {"component": "kube-apiserver"},
        "count": 1,
        "firstTimestamp": stamp,
        "lastTimestamp": stamp,
    }
