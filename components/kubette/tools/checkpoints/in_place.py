"""Rolls a cluster back to a baseline while its processes keep running.

Controllers and kubelets react to every write, and some respond with writes of their own. So the rollback is a loop. It
undoes whatever differs in etcd, and ends only when the cluster is quiet and nothing differs there or on a machine.
"""

import asyncio
import collections
import dataclasses
import errno
import math
import os
import uuid
from collections.abc import Collection, Iterable, Mapping
from pathlib import Path

from kubette.cluster import fault_journal
from kubette.cluster.errors import ClusterError
from kubette.etcd_client import EtcdError
from kubette.machines import layout, spec
from kubette.machines.gateway.local_path import folders
from kubette.machines.host import ownership
from kubette.stdx import files, polling
from kubette.stdx.clock import SYSTEM_CLOCK
from kubette.tools.chaos.api import Chaos
from kubette.tools.checkpoints import (
    baseline,
    facts,
    faults,
    live_cluster,
    machine_images,
    new_pods,
    of_copy,
    packing,
    recording,
)
from kubette.tools.checkpoints.desk import Desk
from kubette.tools.key_space import mirror
from kubette.tools.key_space.keys import Entry, KeySpace, Plan, differs_only_in_status

TIMEOUT_S = 60.0
# A difference will not go away if it has lasted this long and nobody is working. Components retry after a second.
STUCK_S = 3.0
_CACHE_REMOVAL_S = 2.0
# A key that has been undone this often is being rewritten by some controller, and would be for ever.
ROUNDS_MAX = 20
# If a controller sets a status again this often, the status in the checkpoint was already out of date.
STATUS_ROUNDS_MAX = 3


class _ObstacleError(Exception):
    """The rollback cannot succeed in place."""


def attempt(
    cluster_dir: layout.Layout,
    path: Path,
    programs: Collection[int] = (),
    *,
    checks_first: bool = True,
    desk: Desk | None = None,
) -> str:
    """Roll back to the baseline in the file `path`. Return why that was impossible, or nothing if it has succeeded.

    `programs` are as for `LiveCluster`. The caller holds the cluster's lock, and has a single thread.
    With `checks_first`, a change that only a boot can undo is found before anything is written. That takes time.
    With a `desk`, lost pods are replaced. The baseline is then deleted, because it describes the old ones.
    """
    if not cluster_dir.is_running():
        return "the cluster is stopped"
    wanted = baseline.read(desk.start.baseline if desk and desk.start else path)
    if wanted is None:
        return recording.refusal(cluster_dir.load()) or "the checkpoint holds only the disks"
    if desk and desk.start:
        wanted = dataclasses.replace(
            wanted,
            stored_images=desk.stored.description().stored_images,
            exercise=desk.stored.disks.lab_file.read_text(),
        )
    try:
        if obstacle := _outline_obstacle(cluster_dir, wanted):
            return obstacle
        if fault_journal.in_force(cluster_dir):
            Chaos(cluster_dir).heal()
        live = live_cluster.LiveCluster(cluster_dir, programs)
        if obstacle := live_cluster.at_switch(live, lambda: _roll_back(live, wanted, checks_first, desk)):
            return obstacle
    except ClusterError as error:  # Whatever is broken, a boot repairs it.
        return str(error)
    _restore_client_files(cluster_dir, wanted)
    if wanted.exercise:
        files.write_atomic(cluster_dir.lab_file, wanted.exercise)
    else:
        cluster_dir.lab_file.unlink(missing_ok=True)
    return ""


def is_unchanged(cluster_dir: layout.Layout, desk: Desk) -> bool:
    """Return whether a running cluster equals the desk's checkpoint, apart from the desk, events and statuses."""
    wanted = baseline.read(desk.stored.baseline)
    if wanted is None or _faults_since(cluster_dir, wanted):
        return False
    if _outline_obstacle(cluster_dir, wanted) or machine_images.stored(cluster_dir) != wanted.stored_images:
        return False
    if not cluster_dir.kubeconfig.exists() or cluster_dir.kubeconfig.read_text() != wanted.kubeconfig:
        return False
    live = live_cluster.LiveCluster(cluster_dir, ())

    async def compare() -> str:
        async with asyncio.timeout(STUCK_S), mirror.following(wanted.etcd, KeySpace(wanted.etcd_prefix)) as etcd:
            return await _DeskRollback(live, wanted, etcd, desk).first_difference()

    try:
        return not live_cluster.at_switch(live, compare)
    except ClusterError:  # That is an obstacle, or etcd does not work.
        return False


def _faults_since(cluster_dir: layout.Layout, wanted: baseline.Baseline) -> list[fault_journal.Record]:
    return [record for record in fault_journal.read(cluster_dir) if record["id"] > wanted.last_fault]


def _outline_obstacle(cluster_dir: layout.Layout, wanted: baseline.Baseline) -> str:
    present = baseline.outline(cluster_dir)
    changes = [change for change, state in wanted.outline.items() if present.get(change) != state]
    return changes[0] if changes else faults.obstacle(_faults_since(cluster_dir, wanted), SYSTEM_CLOCK.host_wall())


def _restore_client_files(cluster_dir: layout.Layout, wanted: baseline.Baseline) -> None:
    """Restore the kubeconfig, whose namespace `kubectl config` may have changed, and drop kubectl's cached kinds."""
    if not cluster_dir.kubeconfig.exists() or cluster_dir.kubeconfig.read_text() != wanted.kubeconfig:
        files.write_atomic(cluster_dir.kubeconfig, wanted.kubeconfig, 0o600)
    forget_discovery(cluster_dir)


def forget_discovery(cluster_dir: layout.Layout) -> None:
    """Remove kubectl's cache of the kinds. A kubectl that is still running may add files to it meanwhile."""
    for _ in polling.Attempts(_CACHE_REMOVAL_S, pause=0.05):
        try:
            ownership.remove(cluster_dir.root / "kubectl-cache" / "discovery")
            return
        except OSError as error:
            if error.errno != errno.ENOTEMPTY:
                raise


async def _roll_back(
    live: live_cluster.LiveCluster, wanted: baseline.Baseline, checks_first: bool, desk: Desk | None
) -> str:
    space = KeySpace(wanted.etcd_prefix, live.runs_pods)
    try:
        async with asyncio.timeout(TIMEOUT_S), mirror.following(wanted.etcd, space) as etcd:
            if not live.runs_pods:
                return await of_copy.roll_back(live, wanted, etcd, space)
            rollback = _DeskRollback(live, wanted, etcd, desk) if desk else _Rollback(live, wanted, etcd)
            await rollback.run(checks_first)
    except _ObstacleError as obstacle:
        return str(obstacle)
    except EtcdError as error:
        return f"etcd does not work: {error}"
    except TimeoutError:
        return f"the cluster did not settle within {TIMEOUT_S:g} s"
    return ""


class _Rollback:
    def __init__(self, live: live_cluster.LiveCluster, wanted: baseline.Baseline, etcd: mirror.Mirror) -> None:
        self._live = live
        self._wanted = wanted
        self._etcd = etcd
        self._space = KeySpace(wanted.etcd_prefix)
        self._entries = dict(wanted.entries)
        self._kept_pods = {name: facts.names_in(facts.PODS, wanted.facts[name]) for name in live.init_pids}
        self._rounds = collections.Counter[bytes]()
        self._planned_at = -1  # the mirror's count of changes when the keys were last compared
        self._timer = live_cluster.IdleTimer(live, etcd)

    async def run(self, checks_first: bool) -> None:
        if checks_first:
            await self._leftovers()
        # The controllers must not react to the writes with what they remember, such as that an owner is gone.
        self._live.make_forget()
        await self._maybe_undo_writes()
        self._maybe_kill_containers()
        await self._wait_retransmissions()
        leftovers: list[str] = []
        stuck_at = math.inf
        while True:
            await self._wait_quiet(may_end_early=not leftovers)
            is_stuck = self._timer.is_idle() and SYSTEM_CLOCK.monotonic() >= stuck_at
            self._restore_images()
            self._remove_volumes()
            earlier = leftovers
            leftovers = await self._leftovers()
            await self._etcd.catch_up()
            self._timer.sample()
            while self._timer.has_paused() and not self._timer.is_quiet():
                await self._timer.tick()
            if await self._maybe_undo_writes() or not self._timer.is_quiet():
                continue
            if not leftovers:
                self._remove_kubectl_caches()
                self._live.make_forget()  # The rollback's own writes have left their traces too.
                return
            if leftovers != earlier:
                stuck_at = SYSTEM_CLOCK.monotonic() + STUCK_S
            elif is_stuck:
                raise _ObstacleError(leftovers[0])

    async def _wait_retransmissions(self) -> None:
        records = _faults_since(self._live.cluster_dir, self._wanted)
        now = SYSTEM_CLOCK.host_wall()
        await asyncio.sleep(faults.recovered_at(records, now) - now)

    async def _wait_quiet(self, may_end_early: bool) -> None:
        """Wait until the cluster is quiet, and undo its writes meanwhile.

        With `may_end_early`, return at a pause once the new pods are gone, so that the survey overlaps the wait.
        """
        self._timer.reset()
        while not self._timer.is_quiet():
            await self._timer.tick()
            has_written = await self._maybe_undo_writes()
            if self._maybe_kill_containers() or has_written:
                self._timer.reset()
            elif may_end_early and self._timer.has_paused() and not any(map(self._has_new_pods, self._kept_pods)):
                return

    async def _maybe_undo_writes(self) -> bool:
        if self._planned_at == self._etcd.changes:
            return False
        self._planned_at = self._etcd.changes
        self._accept_statuses()
        plan = self._plan()
        if plan.obstacle:
            raise _ObstacleError(plan.obstacle)
        keys = {write.key for write in (*plan.first, *plan.second)}
        if not keys:
            return False
        self._rounds.update(keys)
        key, rounds = self._rounds.most_common(1)[0]
        if rounds > ROUNDS_MAX:
            raise _ObstacleError(f"{self._space.shown(key)} keeps changing")
        for expired in await self._etcd.carry_out(plan):
            del self._entries[expired]  # Events expire after an hour, with or without a rollback.
        await self._etcd.catch_up()
        return True

    def _plan(self) -> Plan:
        return self._space.plan(self._entries, self._etcd.entries, SYSTEM_CLOCK.host_wall())

    def _accept_statuses(self) -> None:
        present = self._etcd.entries
        for key in self._rounds.keys() & self._entries.keys() & present.keys():
            if self._rounds[key] >= STATUS_ROUNDS_MAX and differs_only_in_status(self._entries[key], present[key]):
                self._entries[key] = present[key]

    def _maybe_kill_containers(self) -> bool:
        has_killed = False
        for name, processes in self._live.processes.items():
            if self._has_new_pods(name):
                has_killed |= processes.maybe_kill_pods(self._kept_pods[name], self._wanted.facts[name])
        return has_killed

    def _has_new_pods(self, machine: str) -> bool:
        return not self._kept_pods[machine].issuperset(self._entries_of(machine, facts.PODS))

    def _entries_of(self, machine: str, directory: str) -> list[str]:
        try:
            return os.listdir(f"{self._live.cluster_dir.machine_root(machine)}{directory}")
        except (FileNotFoundError, NotADirectoryError):
            return []

    def _restore_images(self) -> None:
        machine_images.restore_stored(self._live.cluster_dir, self._wanted.stored_images)
        for name, wanted in self._wanted.catalogue_images.items():
            machine_images.restore_catalogue(self._live.cluster_dir, name, wanted)
            machine_images.restore_pull_records(self._live.cluster_dir, name, self._wanted.pull_records[name])

    def _remove_volumes(self) -> None:
        """Remove new volumes' directories. The provisioner does so on release, but a rollback does not wait for it."""
        base, _, last = facts.VOLUMES.rpartition("/")
        for name in self._live.init_pids:
            before = self._wanted.facts[name]
            disk = self._live.cluster_dir.machine_root(name)
            if facts.FILE + facts.VOLUMES not in before:
                folders.remove(disk, base, [last])
            for volume in set(self._entries_of(name, facts.VOLUMES)) - facts.names_in(facts.VOLUMES, before):
                folders.remove(disk, facts.VOLUMES, [volume])
        shared = self._live.cluster_dir.shared_volumes
        present = os.listdir(shared) if shared.exists() else ()
        for volume in set(present) - facts.names_in(spec.SHARED_VOLUMES, self._wanted.facts[""]):
            folders.remove(shared, "", [volume])

    def _remove_kubectl_caches(self) -> None:
        """Make kubectl on the machines forget the kinds that the rollback may have removed."""
        for name in self._live.init_pids:
            disk = self._live.cluster_dir.machine_root(name)
            homes = ["/root", *(f"/home/{user}" for user in self._entries_of(name, "/home"))]
            for home in homes:
                try:
                    folders.remove(disk, home, [".kube", "cache"])
                except NotADirectoryError:  # This is a file or a link. The survey compares what a link leads to.
                    continue
                except OSError as error:
                    raise _ObstacleError(
                        f"cannot remove kubectl's cache in {home} on {name}: {error.strerror}"
                    ) from None

    def _differences(self, machine: str, present: facts.Facts) -> Iterable[facts.Difference]:
        return facts.differences(self._wanted.facts[machine], present)

    async def _leftovers(self) -> list[str]:
        """Return the differences that may still go away."""
        leftovers = []
        for machine, present in (await self._live.facts(self._etcd)).items():
            for difference in self._differences(machine, present):
                text = f"{difference.text} on {machine}" if machine else difference.text
                if not difference.may_pass:
                    raise _ObstacleError(text)
                leftovers.append(text)
        return leftovers


class _DeskRollback(_Rollback):
    """The rollback of an exercise, which spares the learner's desk and replaces lost pods (`new_pods.py`)."""

    def __init__(
        self, live: live_cluster.LiveCluster, wanted: baseline.Baseline, etcd: mirror.Mirror, desk: Desk
    ) -> None:
        super().__init__(live, wanted, etcd)
        self._desk = desk
        self._has_other_pods = False

    async def run(self, checks_first: bool) -> None:
        if self._desk.start:
            self._entries = baseline.read_keys(self._desk.stored.keys) or {}
            if not self._entries:
                raise _ObstacleError("the checkpoint holds only the disks")
            self._note_other_pods()
        self._replace_lost_pods()  # The first survey must already know which pods may be missing.
        await super().run(checks_first)
        cluster_dir = self._live.cluster_dir
        self._desk.put_back([*packing.on_disk(cluster_dir), *packing.in_memory(cluster_dir)])
        if self._has_other_pods:
            self._desk.stored.baseline.unlink(missing_ok=True)

    async def first_difference(self) -> str:
        present = self._etcd.entries
        for key in self._entries.keys() | present.keys():
            old = self._entries.get(key)
            new = present.get(key)
            if self._space.is_under(key, b"events/") or not self._space.differs(key, old, new):
                continue
            if not (old and new and differs_only_in_status(old, new)):
                return self._space.shown(key)
        return next(iter(await self._leftovers()), "")

    def _plan(self) -> Plan:
        successors = self._replace_lost_pods()
        present = self._etcd.entries
        if self._has_other_pods:
            self._accept_what_follows_pods()
        return self._space.plan(self._entries, present, SYSTEM_CLOCK.host_wall(), successors)

    def _accept_what_follows_pods(self) -> None:
        present = self._etcd.entries
        self._want(new_pods.controllers_slices(self._space, self._entries, present, self._rounds))
        for key in self._rounds.keys() & self._entries.keys() & present.keys():
            if new_pods.follows_pods(self._space, key, self._entries[key], present[key]):
                self._entries[key] = present[key]

    def _want(self, entries: Mapping[bytes, Entry | None]) -> None:
        for key, entry in entries.items():
            if entry:
                self._entries[key] = entry
            else:
                del self._entries[key]

    def _replace_lost_pods(self) -> Collection[bytes]:
        successors = new_pods.replacements(self._space, self._entries, self._etcd.entries, lambda: str(uuid.uuid4()))
        self._want(successors)
        if successors:
            self._note_other_pods()
        return successors

    def _note_other_pods(self) -> None:
        self._has_other_pods = True
        earlier = new_pods.uids(self._space, self._wanted.entries)
        wanted = new_pods.uids(self._space, self._entries)
        for machine in self._kept_pods:
            static = facts.names_in(facts.PODS, self._wanted.facts[machine]) - earlier
            self._kept_pods[machine] = static | wanted

    def _restore_images(self) -> None:
        if self._desk.start:  # The pods of the work pull their images again.
            machine_images.restore_stored(self._live.cluster_dir, self._wanted.stored_images)
        else:
            super()._restore_images()

    def _differences(self, machine: str, present: facts.Facts) -> Iterable[facts.Difference]:
        before = self._wanted.facts[machine]
        processes = self._live.processes.get(machine)
        spared = {*self._wanted.logins.get(machine, ()), *(processes.of_logins if processes else ())}
        lasting: set[str] = set()
        if processes and self._has_other_pods:
            lasting = self._kept_pods[machine] & facts.names_in(facts.PODS, before)
            pods = self._wanted.pods.get(machine, {}) | processes.pod_uids()
            spared.update(thing for thing, uid in pods.items() if uid not in lasting)
            if self._has_new_pods(machine):
                yield facts.Difference("a deleted pod is still there", may_pass=True)

        def spares(thing: str) -> bool:
            if thing in spared or self._desk.spares(machine, thing):
                return True
            return self._has_other_pods and new_pods.may_differ(thing, before, present, lasting)

        yield from facts.differences(before, present, spares)
