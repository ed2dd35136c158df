"""Releases the leases of leaders that went down with their machines, so that no candidate waits for them to expire."""

import asyncio
import contextlib
from collections.abc import Mapping, Sequence
from pathlib import Path

from kubette.apimachinery import k8s
from kubette.client import resources, rest
from kubette.client.kubeconfig import from_file
from kubette.stdx import go_time

NAMESPACE = "kube-system"
NAMES = ("kube-controller-manager", "kube-scheduler")


def is_held(lease: k8s.Lease, now: float) -> bool:
    """Return whether the lease has a holder that is still renewing it. `now` is Unix time."""
    spec = lease.get("spec") or {}
    if not spec.get("holderIdentity") or "renewTime" not in spec:
        return False
    renewed = go_time.parse_datetime(spec["renewTime"]).timestamp()
    return now < renewed + spec.get("leaseDurationSeconds", 0)


def is_orphaned(lease: k8s.Lease, started: Mapping[str, float]) -> bool:
    """Return whether the holder last renewed the lease before its machine started."""
    spec = lease.get("spec") or {}
    since = started.get(str(spec.get("holderIdentity") or "").partition("_")[0])
    return since is not None and "renewTime" in spec and go_time.parse_datetime(spec["renewTime"]).timestamp() < since


def release(kubeconfig: Path, started: Mapping[str, float], names: Sequence[str] = NAMES) -> None:
    """Release the orphaned leases. This only saves time, so failures are ignored."""
    asyncio.run(_release(kubeconfig, started, names))


async def _release(kubeconfig: Path, started: Mapping[str, float], names: Sequence[str]) -> None:
    async with rest.Client(from_file(str(kubeconfig)), user_agent="kubette", timeout_s=5.0) as api:
        for name in names:
            with contextlib.suppress(*rest.FAILURES):
                lease = await api.get(resources.LEASES, NAMESPACE, name)
                if is_orphaned(lease, started):
                    await api.update(resources.LEASES, {**lease, "spec": {**lease["spec"], "holderIdentity": ""}})
