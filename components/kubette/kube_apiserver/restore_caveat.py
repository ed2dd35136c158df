"""Records a caveat when etcd was restored under components that kept running.

A restored etcd is at an earlier revision. Upstream's caches and watches do not notice that. They wait for the revision
that they have seen, and show nothing new until their process is restarted. Ours start again by themselves.
"""

import asyncio

from kubette.api import caveats
from kubette.kube_apiserver import caveat_events
from kubette.kube_apiserver.core import Core

_MESSAGE = (
    "etcd was restored to an earlier revision, and components that were not restarted have recovered by themselves. "
    "On real servers they would keep their old caches, and new pods would stay Pending. Restore with --bump-revision "
    "and --mark-compacted, and restart the control plane and the kubelets"
)


async def run(core: Core) -> None:
    """Write the event after each such restore, until cancelled."""
    went_back = asyncio.Event()
    core.feed.when_gone_back(went_back.set)
    while True:
        await went_back.wait()
        went_back.clear()
        await caveat_events.record(core, "restored", caveats.Reason.RESTORE, _MESSAGE)
