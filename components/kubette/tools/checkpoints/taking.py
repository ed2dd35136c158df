"""The operation that makes a checkpoint of a running cluster."""

import asyncio
import dataclasses
from collections.abc import Collection

from kubette.apimachinery import meta
from kubette.cluster import causes, cluster_copy, fault_journal
from kubette.cluster.errors import CommandError
from kubette.cluster.operations import report, session
from kubette.cluster.operations.operation import TRANSIENT, Operation, Steps
from kubette.cluster.progress import Progress
from kubette.machines import layout
from kubette.machines.disk import clocks
from kubette.machines.formats import migration
from kubette.machines.host import ownership
from kubette.stdx import files
from kubette.stdx.clock import SYSTEM_CLOCK
from kubette.tools.checkpoints import machine_images, packing, recording, storage

API_TIMEOUT_S = 10.0


@dataclasses.dataclass
class Take(Operation):
    name: str
    programs: Collection[int] = dataclasses.field(default=(), metadata=TRANSIENT)
    is_automatic: bool = dataclasses.field(default=False, metadata=TRANSIENT)
    has_baseline: bool = dataclasses.field(default=True, metadata=TRANSIENT)

    def command(self) -> str:
        return f"checkpoint {self.name}"

    def steps(self) -> Steps:
        return {"copy": self._copy, "publish": self._publish}

    def undo(self) -> None:
        """Resume the machines and remove the draft. A published checkpoint is complete, so it stays."""
        cluster_copy.resume(self.cluster_dir, [machine.name for machine in self.cluster_dir.load().machines])
        ownership.remove(storage.scratch(self.cluster_dir))

    def _record_baseline(self, draft: storage.Stored) -> tuple[list[str], bool]:
        """Return the same as `_what_serves`."""
        with self.progress.phase("Waiting for the cluster to settle"):
            trouble = _api_trouble(self.cluster_dir)
            trouble = trouble or recording.record_if_possible(self.cluster_dir, draft.baseline, self.programs)
            ready_pods, has_leaders = ([], False) if trouble else asyncio.run(_what_serves(self.cluster_dir))
        if trouble:
            self.progress.say(f"note: a rollback to this checkpoint will boot its disks, because {trouble}")
        return ready_pods, has_leaders

    def _copy(self) -> None:
        draft = storage.Stored(storage.new_scratch(self.cluster_dir))
        ready_pods, has_leaders = self._record_baseline(draft) if self.has_baseline else ([], False)
        with self.progress.phase("Copying the machines' disks"):
            draft.disks.root.mkdir()
            if self.is_automatic:
                draft.automatic_mark.touch()
                packing.pack(self.cluster_dir, draft)
            else:
                cluster_copy.copy(self.cluster_dir, draft.disks, keeps_identity=True)
            draft.disks.save(self.cluster_dir.load())
            migration.copy_attempt(self.cluster_dir, draft.disks)
            images = machine_images.stored(self.cluster_dir)
            draft.describe(storage.Description(SYSTEM_CLOCK.host_wall(), ready_pods, has_leaders, images))
            files.sync_file_system(draft.directory)

    def _publish(self) -> None:
        ownership.publish(storage.scratch(self.cluster_dir), storage.named(self.cluster_dir, self.name).directory)


def _api_trouble(cluster_dir: layout.Layout) -> str:
    """Return why the API cannot be asked, or nothing. A broken cluster can be saved too."""
    # These import aiohttp, which a checkpoint without a baseline does not need.
    from kubette.cluster.access import admin_kubeconfig
    from kubette.cluster.provision import readiness

    cluster = cluster_dir.load()
    if cluster.by_hand:
        return ""
    try:
        failure = readiness.wait_api(admin_kubeconfig.of_cluster(cluster_dir, cluster), API_TIMEOUT_S)
    except CommandError as error:
        causes.check_disk(cluster_dir.root)
        failure = str(error)
    return failure and f"the API does not respond: {failure}"


async def _what_serves(cluster_dir: layout.Layout) -> tuple[list[str], bool]:
    """Return the UIDs of the machines' ready pods, and whether the controllers and the scheduler have leaders."""
    from kubette.client import kubeconfig, resources, rest
    from kubette.cluster.provision import leader_leases

    cluster = cluster_dir.load()
    if not cluster.abilities.is_installed_by_kubette:
        return [], False
    try:
        async with rest.Client(kubeconfig.from_file(str(cluster_dir.kubeconfig))) as api:
            pods, _ = await api.list_all(resources.PODS)
            leases, _ = await api.list_all(resources.LEASES, "kube-system")
    except rest.FAILURES as error:
        raise CommandError(f"the API does not respond: {str(error) or type(error).__name__}") from None
    machines = {machine.node_name for machine in cluster.machines}
    ready = [pod for pod in pods if pod["spec"].get("nodeName") in machines and meta.is_condition_true(pod, "Ready")]
    held = {meta.name(lease) for lease in leases if leader_leases.is_held(lease, clocks.now(cluster_dir))}
    return [meta.uid(pod) for pod in ready], held.issuperset(leader_leases.NAMES)


def take(cluster_dir: layout.Layout, name: str | None, programs: Collection[int], progress: Progress) -> str:
    """Make a checkpoint, and return its name. Without a `name`, it gets the next number."""
    with session.recovered(cluster_dir, progress) as current:
        stored = storage.named(cluster_dir, storage.unused_name(cluster_dir) if name is None else name)
        if reason := _refusal(cluster_dir, stored):
            raise CommandError(f'cannot make a checkpoint of cluster "{cluster_dir.root.name}": {reason}')
        current.run(Take(cluster_dir, progress, stored.name, programs))
    return stored.name


def take_automatic(cluster_dir: layout.Layout, stem: str, progress: Progress, *, with_baseline: bool) -> storage.Stored:
    """Save a cluster in any state, before kubette changes it. The name is `stem`, with a number if that is taken."""
    with session.recovered(cluster_dir, progress) as current:
        stored = storage.named(cluster_dir, stem)
        number = 1
        while stored.directory.exists():
            number += 1
            stored = storage.named(cluster_dir, f"{stem}-{number}")
        has_baseline = with_baseline and not _refusal(cluster_dir, stored)
        current.run(Take(cluster_dir, progress, stored.name, is_automatic=True, has_baseline=has_baseline))
    return stored


def _refusal(cluster_dir: layout.Layout, stored: storage.Stored) -> str:
    """Return why no checkpoint can be taken. All machines must run without faults, because a boot leaves them so."""
    cluster = report.load(cluster_dir)
    if stored.directory.exists():
        return f'"{stored.name}" exists; {report.typed(cluster_dir, f"checkpoint --delete {stored.name}")} removes it'
    if not cluster_dir.is_running():
        return f"it is stopped; {report.typed(cluster_dir, 'up')} starts it"
    if fault_journal.in_force(cluster_dir):
        return f"a fault is in force; {report.typed(cluster_dir, 'chaos heal')} ends it"
    running = cluster_copy.machines_in(cluster_dir, "running")
    stopped = [machine.name for machine in cluster.machines if machine.name not in running]
    return f'machine "{stopped[0]}" is not running' if stopped else ""


def delete(cluster_dir: layout.Layout, name: str, progress: Progress) -> None:
    with session.recovered(cluster_dir, progress):
        storage.delete(cluster_dir, storage.find(cluster_dir, name))
