"""Records the input of `journey` on request: audit logs, etcd's entries, objects, events, units and proxy rules."""

import asyncio
import contextlib
import os
import re
from collections.abc import Callable
from pathlib import Path

import orjson

from kubette.apimachinery import meta
from kubette.apimachinery.objects import Object
from kubette.client import resources, rest
from kubette.client.resources import Resource
from kubette.cluster.clock.api import Clock
from kubette.cluster.errors import CommandError
from kubette.machines import layout, spec
from kubette.stdx import tasks
from kubette.stdx.clock import SYSTEM_CLOCK
from kubette.tools.trace import audit_records, gather
from kubette.tools.trace.request import Ref
from kubette.tools.ui import journey, machine_ports
from kubette.tools.ui.api_watch import ApiWatch
from kubette.tools.ui.etcd_watch import EtcdWatch
from kubette.tools.ui.machine_ports import MachinePorts
from kubette.tools.ui.machine_watch import MachineWatch
from kubette.tools.ui.things import Lease
from kubette.tools.ui.world import World

LOOK_EVERY_S = 0.2
QUIET_S = 180.0  # A recording ends after this long without a new step.
RECORDS_MAX = 3000  # It also ends at this many records of one kind.
_ENTRIES_AGAIN = 32  # Recent entries are fetched again, because their records may have been incomplete.
_SYNCED = re.compile(rf"^{journey.PROXY_METRIC}\S* (\S+)$", re.MULTILINE)


class Recorder:
    """Makes one recording at a time. `shown` is what the page gets; `listeners` are called when it changes."""

    def __init__(
        self,
        cluster_dir: layout.Layout,
        cluster: spec.Cluster,
        world: World,
        watches: tuple[ApiWatch, MachineWatch, EtcdWatch],
        ports: MachinePorts,
    ) -> None:
        self._cluster_dir = cluster_dir
        self._cluster = cluster
        self._world = world
        self._ports = ports
        self._api, self._machines, self._etcd = watches
        self._wishes: asyncio.Queue[bool] = asyncio.Queue(8)
        self.shown: Object = {"number": 0, "recording": False, "steps": [], "note": ""}
        self.listeners: list[Callable[[], None]] = []

    def wish(self, is_on: bool) -> None:
        """Ask the recorder to start a new recording, or to stop."""
        with contextlib.suppress(asyncio.QueueFull):
            self._wishes.put_nowait(is_on)

    async def run(self) -> None:
        is_on = False
        while True:
            async with tasks.Scope() as scope:
                if is_on:
                    scope.start(self._record())
                is_on = await self._wishes.get()

    def _show(self, **changes: object) -> None:
        self.shown = self.shown | changes
        for listener in self.listeners:
            listener()

    async def _record(self) -> None:
        records = journey.Records()
        with contextlib.suppress(CommandError, spec.SpecError):  # `kubette clock` says what is wrong with a setting
            clock = Clock(self._cluster_dir)
            records.clocks = {name: clock.setting(name) for name in ("", *clock.machines)}

        def saw(resource: Resource, obj: Object) -> None:
            if resource is not resources.LEASES:
                ref = Ref(resource.resource, meta.namespace(obj), meta.name(obj))
                records.seen[ref, int(meta.resource_version(obj))] = SYSTEM_CLOCK.wall(), obj

        def started(machine: str, unit: Object) -> None:
            if unit["Id"].startswith("cri-") and unit["ActiveState"] == "active" and unit.get("MainPID"):
                records.units.setdefault(unit["Id"], (machine, unit))

        self._api.taps.append(saw)
        self._machines.taps.append(started)
        try:
            await self._collect(records)
        finally:
            self._api.taps.remove(saw)
            self._machines.taps.remove(started)
            self._show(recording=False)

    async def _collect(self, records: journey.Records) -> None:
        paths = {each.name: gather.audit_log(self._cluster_dir, each.name) for each in self._cluster.control_planes}
        logs = {name: _Tail(path) for name, (path, _) in paths.items() if path}
        members = [machine.name for machine in self._cluster.etcd_members]
        # The first request makes a member start recording. Its older entries do not belong to this recording.
        before = await asyncio.gather(*(self._etcd.entries(name, 0) for name in members))
        note = "; ".join(trouble for _, trouble in paths.values() if trouble)
        async with tasks.Scope() as scope:
            for name, entries in zip(members, before, strict=True):
                scope.start(self._entries(records, name, max((entry["index"] for entry in entries), default=0)))
            for machine in self._cluster.nodes:
                scope.start(self._syncs(records, machine.name))
            scope.start(self._events(records, await self._events_revision()))
            self._show(
                number=self.shown["number"] + 1,
                recording=True,
                steps=[],
                note=note and f"Requests cannot be seen: {note}.",
            )
            last_step = SYSTEM_CLOCK.monotonic()
            while SYSTEM_CLOCK.monotonic() - last_step < QUIET_S:
                await asyncio.sleep(LOOK_EVERY_S)
                records.requests += [
                    (name, request)
                    for name, log in logs.items()
                    for request in log.read()
                    if journey.is_change(request)
                ]
                records.leaders = {each.name: each.machine for each in self._world.things.all(Lease)}
                if (steps := journey.tell(records)) != self.shown["steps"]:
                    last_step = SYSTEM_CLOCK.monotonic()
                    self._show(steps=steps)
                if (
                    len(steps) >= journey.STEPS_MAX
                    or max(map(len, (records.requests, records.seen, records.entries, records.events))) > RECORDS_MAX
                ):
                    self._show(note="The recording is full, and has ended.")
                    return

    async def _entries(self, records: journey.Records, member: str, begins: int) -> None:
        after = begins
        while True:
            await asyncio.sleep(LOOK_EVERY_S)
            for entry in await self._etcd.entries(member, max(begins, after - _ENTRIES_AGAIN)):
                if "applied" in entry:
                    after = max(after, entry["index"])
                    if entry.get("key") and not entry["key"].startswith("/registry/leases/kube-"):
                        records.entries.setdefault(entry["index"], {})[member] = entry

    async def _syncs(self, records: journey.Records, machine: str) -> None:
        times = records.syncs.setdefault(machine, [])
        async with self._ports.session(machine) as session:
            while True:
                await asyncio.sleep(2 * LOOK_EVERY_S)
                if any(ref.resource == "endpointslices" for ref, _ in records.seen):
                    with contextlib.suppress(*machine_ports.FAILURES):
                        async with session.get("http://127.0.0.1:10249/metrics") as answer:
                            times += [
                                time for time in map(float, _SYNCED.findall(await answer.text())) if time not in times
                            ]

    async def _events_revision(self) -> str:
        if self._api.api is not None:
            with contextlib.suppress(*rest.FAILURES, TimeoutError):
                async with asyncio.timeout(machine_ports.TIMEOUT_S):
                    return meta.resource_version(await self._api.api.list(resources.EVENTS, limit=1))
        return ""

    async def _events(self, records: journey.Records, revision: str) -> None:
        while True:
            if self._api.api is not None:
                with contextlib.suppress(*rest.FAILURES):
                    async with self._api.api.watch(
                        resources.EVENTS, resource_version=revision, bookmarks=False
                    ) as events:
                        async for _, event in events:
                            records.events[meta.uid(event)] = event
                            revision = meta.resource_version(event)
            await asyncio.sleep(1.0)


class _Tail:
    """Reads the records that are appended to a log of JSON lines, even across a rotation."""

    def __init__(self, path: Path) -> None:
        self._path = path
        self._inode = 0
        self._offset = 0
        with contextlib.suppress(OSError):
            status = path.stat()
            self._inode = status.st_ino
            self._offset = status.st_size

    def read(self) -> list[audit_records.Record]:
        try:
            with self._path.open("rb") as file:
                if (inode := os.fstat(file.fileno()).st_ino) != self._inode:
                    self._inode = inode
                    self._offset = 0
                file.seek(self._offset)
                whole = file.read().rpartition(b"\n")[0]
        except OSError:
            return []
        self._offset += len(whole) + bool(whole)
        records = []
        for line in whole.splitlines():
            # Skip a line that was half written when reading began, or that has the legacy format.
            with contextlib.suppress(orjson.JSONDecodeError):
                records.append(orjson.loads(line))
        return records
