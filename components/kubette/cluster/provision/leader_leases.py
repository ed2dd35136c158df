"""The leases of leaders that went down with their machines.

A candidate has to wait until such a one has run out; whoever gave the machines power knows at once.
"""

import asyncio
import contextlib
import datetime
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from kubette.client import resources, rest
from kubette.client.kubeconfig import from_file

NAMESPACE = "kube-system"
NAMES = ("kube-controller-manager", "kube-scheduler")


def is_orphaned(lease: dict[str, Any], started: Mapping[str, float]) -> bool:
    """Its holder (`machine_uuid`) last renewed it before that machine started."""
    spec = lease.get("spec") or {}
    since = started.get(str(spec.get("holderIdentity") or "").partition("_")[0])
    return (
        since is not None
        and "renewTime" in spec
        and datetime.datetime.fromisoformat(spec["renewTime"]).timestamp() < since
    )


def release(kubeconfig: Path, started: Mapping[str, float]) -> None:
    """As their holders would have, had the API outlived them. It only saves time, so that a failure is none."""
    asyncio.run(_release(kubeconfig, started))


async def _release(kubeconfig: Path, started: Mapping[str, float]) -> None:
    async with rest.Client(from_file(str(kubeconfig)), user_agent="kubette", timeout_s=5.0) as api:
        for name in NAMES:
            with contextlib.suppress(*rest.FAILURES):
                lease = await api.get(resources.LEASES, NAMESPACE, name)
                if is_orphaned(lease, started):
                    await api.update(resources.LEASES, {**lease, "spec": {**lease["spec"], "holderIdentity": ""}})
