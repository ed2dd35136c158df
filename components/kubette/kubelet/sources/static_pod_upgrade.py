"""Replaces the static pods when the kubelet is upgraded to another minor release.

Upstream hashes a static pod's whole Go struct, which gains fields in every release. So a new kubelet finds that each
static pod has changed, and the control plane on its machine restarts. Here the release is a part of the hash, except
for the first release that the node has recorded. That keeps the static pods of a cluster without a record.
"""

import asyncio
from pathlib import Path

from kubette.component_base import logs
from kubette.kubelet.cri.cri_client import CriClient, CriError
from kubette.kubelet.pods import pod_spec
from kubette.stdx import files

log = logs.logger(__name__)

_RECORD = "static-pod-releases"  # It has the first and the latest minor release of this node's kubelet.
_GRACE_S = 1


async def run(root_dir: Path, minor: int, cri: CriClient) -> str:
    """Stop the static pods of another release, and return the text that this release adds to the hashes."""
    record = root_dir / _RECORD
    recorded = _read(record)
    first, latest = recorded or (minor, minor)
    if latest != minor:
        await _stop_static_pods(cri)
    if recorded != (first, minor):
        try:
            files.write_atomic(record, f"{first} {minor}\n", durable=True)
        except OSError as error:  # A kubelet must also start on a full disk.
            log.warning("Failed to record the kubelet's release", err=error, path=str(record))
    return "" if minor == first else f"release:1.{minor}"


def _read(record: Path) -> tuple[int, int] | None:
    try:
        first, latest = map(int, record.read_text().split())
    except (OSError, ValueError):
        return None
    return first, latest


async def _stop_static_pods(cri: CriClient) -> None:
    """Stop them before their successors start. Upstream's successors crash until the ports are free."""
    try:
        sandboxes = await cri.list_sandboxes()
        static = [one for one in sandboxes if one.annotations.get(pod_spec.CONFIG_SOURCE) in ("file", "http")]
        await asyncio.gather(*(_stop(cri, one.metadata.uid, one.id) for one in static))
    except CriError as error:  # They are orphans now, so the housekeeping stops them later.
        log.warning("Failed to stop the static pods of the earlier kubelet", err=error)


async def _stop(cri: CriClient, uid: str, sandbox_id: str) -> None:
    runtime = await cri.pod(uid)
    await asyncio.gather(*(cri.stop_container(container.id, _GRACE_S) for container in runtime.running()))
    await cri.stop_sandbox(sandbox_id)
