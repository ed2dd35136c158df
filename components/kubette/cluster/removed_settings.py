"""Gives the caveat of an older cluster whose machines accept settings that upstream's programs refuse.

`component_base/installation/accepted_settings.py` explains their record.
"""

import asyncio
import contextlib
from collections.abc import Iterable, Mapping

from kubette.api import caveats
from kubette.client import events, rest
from kubette.cluster.progress import Progress
from kubette.component_base.installation import accepted_settings
from kubette.component_base.installation.accepted_settings import Setting
from kubette.kubeadm import cluster_api
from kubette.machines import layout, spec
from kubette.machines.disk.outside_view import Disk
from kubette.stdx import files

_EVENTS_TIMEOUT_S = 10.0


def review(cluster_dir: layout.Layout, progress: Progress, has_api: bool = True) -> None:
    """Warn of the recorded settings that are still in use, and record an event for each machine that has some."""
    cluster = cluster_dir.load()
    messages = {}
    for machine in cluster.machines:
        disk = Disk(cluster_dir.machine_root(machine.name), cluster.mounts + machine.mounts)
        if message := _message(disk, cluster):
            messages[machine.node_name] = message
    for message in dict.fromkeys(messages.values()):
        progress.warn(message)
    if messages and has_api:
        with contextlib.suppress(*rest.FAILURES, TimeoutError):  # The user has had the warning.
            asyncio.run(_record_caveats(cluster_dir, messages))


def hand_down(cluster_dir: layout.Layout, names: Iterable[str]) -> None:
    """Let new machines accept what the others do, because they get the same configuration."""
    disks = [Disk(cluster_dir.machine_root(machine.name)) for machine in cluster_dir.load().machines]
    if record := set().union(*map(_record, disks)):
        for name in names:
            path = Disk(cluster_dir.machine_root(name)).path(str(accepted_settings.RECORD))
            path.parent.mkdir(parents=True, exist_ok=True)
            files.write_atomic(path, accepted_settings.to_text(record), 0o644)


def _record(disk: Disk) -> set[Setting]:
    return accepted_settings.from_text(disk.text(str(accepted_settings.RECORD))) or set()


def _message(disk: Disk, cluster: spec.Cluster) -> str:
    record = _record(disk)
    if not record:
        return ""
    from kubette.machines.disk import refused_settings  # Its imports would slow every boot.

    facts = []
    for setting, errors in sorted(refused_settings.find(disk, cluster.kubernetes_version).items()):
        if setting in record and setting.program not in cluster.foreign_programs:
            facts += [f"the real {setting.program} {setting.release} stops with: {error}" for error in errors]
    return "; ".join(facts) + ". kubette accepts that until the component is upgraded" if facts else ""


async def _record_caveats(cluster_dir: layout.Layout, messages: Mapping[str, str]) -> None:
    async with asyncio.timeout(_EVENTS_TIMEOUT_S), cluster_api.connect(cluster_dir.kubeconfig) as api:
        recorder = events.CaveatRecorder(api, "kubette")
        for node, message in messages.items():
            recorder.caveat({"kind": "Node", "name": node, "uid": node}, caveats.Reason.REMOVED_SETTING, message)
        await recorder.flush()
