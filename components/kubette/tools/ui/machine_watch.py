"""Follows machines, processes, faults and operations through the supervisor, each machine's init and the journals."""

import asyncio
import contextlib
import dataclasses
import re
import signal
from collections.abc import Callable, Iterator, Sequence
from typing import Any, NamedTuple

from kubette.cluster import fault_journal
from kubette.cluster.operations import journal, lock
from kubette.component_base.installation import foreign_program
from kubette.component_base.node import init_client
from kubette.machines import errors, layout, spec
from kubette.machines.disk import replacements
from kubette.machines.gateway import host_bindings
from kubette.machines.statuses import MachineStatus, PortStatus
from kubette.stdx import tasks
from kubette.stdx.clock import SYSTEM_CLOCK
from kubette.stdx.mappings import get_in
from kubette.tools import host_view
from kubette.tools.check.processes import COMPONENTS
from kubette.tools.ui.things import Balancer, Fault, Machine, Operation, Process
from kubette.tools.ui.world import World

Unit = dict[str, Any]

ASK_EVERY_S = 0.5  # the supervisor has no events
OPERATION_GAP_S = 2.0  # An operation counts for this long after its end, because the watches report its effects late.
CRASHES_IN_A_ROW_S = 300.0
_CONTAINER = "cri container "
_LOG_OF_THE_SYSTEM = re.compile(r"cri:/var/log/pods/kube-system_(?P<pod>[^_]+)_.*/(?P<attempt>\d+)\.log")


class _Status(NamedTuple):
    machines: Sequence[MachineStatus]
    faults: Sequence[Fault] = ()
    ports: Sequence[PortStatus] = ()


class MachineWatch:
    """Feeds the machines' state into the world.

    `pids` are those of the machines' PID 1; `taps` are given the machine's name and every unit that changes.
    """

    def __init__(self, cluster_dir: layout.Layout, cluster: spec.Cluster, world: World) -> None:
        self._cluster_dir = cluster_dir
        self._cluster = cluster
        self._world = world
        self.pids: dict[str, int] = {}
        self.taps: list[Callable[[str, Unit], None]] = []
        self._wake = asyncio.Event()
        self._faults: tuple[object, list[Fault]] = (None, [])
        self._node_names = {each.name: each.node_name for each in cluster.machines}
        self._operating_at = 0.0
        self._disks = self._disks_inode()
        self._active_units: dict[str, set[str]] = {}

    async def run(self) -> None:
        following: dict[str, asyncio.Task[None]] = {}
        async with tasks.Scope() as scope:
            while True:
                self._wake.clear()
                await self.look()
                for name, pid in self.pids.items():
                    if name not in following or following[name].done():
                        following[name] = scope.start(self._follow(name, pid))
                with contextlib.suppress(TimeoutError):
                    async with asyncio.timeout(ASK_EVERY_S):
                        await self._wake.wait()

    def runs_container(self, machine: str, short_id: str) -> bool:
        """Return whether a machine's init has an active unit for a container. Every runtime names it after the ID."""
        units = self._active_units.get(machine, ()) if machine in self.pids else ()
        return bool(short_id) and any(short_id in unit for unit in units)

    async def look(self) -> None:
        # An operation may begin or end while the supervisor is asked. What it has done must not look like a fault.
        self._look_for_operation()
        machines, faults, ports = await asyncio.to_thread(self._ask)
        operation = self._look_for_operation()
        now = SYSTEM_CLOCK.wall()
        disks = self._disks_inode()
        if disks != self._disks or (operation and operation.kind == "restore"):
            self._world.rewind(0, now)
        self._disks = disks
        self.pids = {each["name"]: each["pid"] for each in machines if each["state"] in ("running", "stopping")}
        self._world.replace(Fault, faults, now)
        self._world.replace(Machine, map(self._machine, machines), now)
        self._world.replace(Balancer, _balancers(ports), now)
        for name in (each["name"] for each in machines if each["state"] == "off"):
            self._lose_power(name, now)

    def _disks_inode(self) -> int | None:
        """Return what changes when a rollback replaces the disks. The rollback itself may pass between two looks."""
        try:
            return (self._cluster_dir.root / "machines").stat().st_ino
        except OSError:
            return None

    def _look_for_operation(self) -> journal.Entry | None:
        """Keep the thing `Operation` while one of kubette's commands works on the cluster."""
        now = SYSTEM_CLOCK.wall()
        entries = lock.under_way(self._cluster_dir)
        if not entries:
            is_between_boots = not self.pids and lock.is_held(self._cluster_dir)
            if abs(now - self._operating_at) > OPERATION_GAP_S and not is_between_boots:
                self._world.remove("operation/", now)
            return None
        self._operating_at = now
        self._world.put(Operation(command=entries[-1].command), now)
        return entries[-1]

    def _machine(self, status: MachineStatus) -> Machine:
        return Machine(
            name=status["name"],
            role=status["role"],
            address=status["address"],
            state=status["state"],
            reason=status["reason"],
            node=self._node_names.get(status["name"], status["name"]),
            started_at=status.get("startedAt", 0.0),
        )

    def _ask(self) -> _Status:
        try:
            status = host_view.status(self._cluster_dir)
            ports = get_in(status, "gateway", "ports") or ()
            return _Status(status["machines"], self._in_force(status["pid"]), ports)
        except (errors.ControlError, OSError):
            return _Status([_stopped(machine) for machine in self._cluster.machines])

    def _in_force(self, supervisor: int) -> list[Fault]:
        path = fault_journal.path(self._cluster_dir)
        version = supervisor, path.stat().st_size if path.exists() else 0
        if version != self._faults[0]:
            self._faults = (version, [self._fault(record) for record in fault_journal.in_force(self._cluster_dir)])
        return self._faults[1]

    def _fault(self, record: fault_journal.Record) -> Fault:
        return Fault(
            name=str(record["id"]),
            fault=record["fault"],
            command=" ".join(map(self._with_full_names, record["command"].split(" "))),
            machines=record.get("machines") or (),
            peers=record.get("peers") or (),
            component=record.get("component") or "",
            proof=record.get("proof") or "",
            has_lapsed=record["event"] == fault_journal.LAPSED,
        )

    def _with_full_names(self, word: str) -> str:
        """Spell out short names such as `cp1`, so that the page has one name for each machine."""
        return ",".join(map(self._cluster.full_name, word.split(",")))

    def _lose_power(self, machine: str, now: float) -> None:
        for process in self._world.things.all(Process):
            if process.machine == machine and process.state == "running":
                dead = dataclasses.replace(process, state="dead", ended="ended with its machine", crashes=0)
                self._world.put(dead, now)

    async def _follow(self, machine: str, pid: int) -> None:
        """Follow a machine's units until its init closes the connection."""
        with contextlib.suppress(init_client.InitUnavailable, init_client.InitError, TimeoutError):
            async with init_client.connect(f"/proc/{pid}/root{init_client.SOCKET_PATH}") as init:
                await init.call("Subscribe")
                found = []
                self._active_units[machine] = set()
                for unit in sorted(
                    await init.call("ListUnits"), key=lambda unit: unit.get("ExecMainStartTimestamp") or 0
                ):
                    self._note_activity(machine, unit)
                    if process := await self._process(init, machine, unit):
                        found.append(process)
                known = self._world.things.all(Process)
                dead = [each for each in known if each.machine == machine and each.state == "dead"]
                self._world.replace(Process, [*dead, *found], SYSTEM_CLOCK.wall(), within=f"{machine}/")
                async for _, unit in init.events():
                    await self._unit_changed(init, machine, unit)
            self._wake.set()

    def _note_activity(self, machine: str, unit: Unit) -> None:
        if unit["ActiveState"] == "active":
            self._active_units[machine].add(unit["Id"])
        else:
            self._active_units[machine].discard(unit["Id"])

    async def _unit_changed(self, init: init_client.Connection, machine: str, unit: Unit) -> None:
        self._note_activity(machine, unit)
        for tap in self.taps:
            tap(machine, unit)
        if process := await self._process(init, machine, unit):
            known = self._world.things.one(Process, process.path)
            # The exit of a replaced container must not overwrite its successor's state. Each exit is reported once.
            if known is None or process.state == "running" or (known.unit == process.unit and known.state == "running"):
                if process.state == "dead":
                    self._look_for_operation()
                self._world.put(process, SYSTEM_CLOCK.wall())

    async def _process(self, init: init_client.Connection, machine: str, unit: Unit) -> Process | None:
        """Return the component that a unit is: a service of that name, or such a container of a pod in kube-system."""
        is_container = unit["Description"].startswith(_CONTAINER)
        name = unit["Description"].removeprefix(_CONTAINER) if is_container else unit["Id"].removesuffix(".service")
        if (
            name not in COMPONENTS
            or unit.get("LoadState") == "not-found"
            or (is_container and unit["ActiveState"] == "activating")
        ):
            return None
        known = self._world.things.one(Process, f"{machine}/{name}") or Process(name=name, machine=machine, state="")
        if not is_container:
            pod = ""
            restarts = unit.get("NRestarts", 0)
        elif known.unit == unit["Id"]:
            pod = known.pod
            restarts = known.restarts
        else:
            pod, restarts = await _pod_of(init, unit)
        if is_container and not pod:
            return None
        program, owner = self._program(machine, name)
        return dataclasses.replace(
            _with_state(known, unit, SYSTEM_CLOCK.wall()),
            unit=unit["Id"],
            pod=pod,
            pid=unit.get("MainPID", 0),
            restarts=restarts,
            program=program,
            owner=owner,
        )

    def _program(self, machine: str, component: str) -> tuple[str, str]:
        """Return whose program a component is, and the owner of a foreign one."""
        if component == "containerd" and self._cluster.has_containerd:
            return "the host's", ""
        program = replacements.selected(self._cluster_dir, machine, component)
        return foreign_program.describe(program), program.owner if program else ""


def _stopped(machine: spec.Machine) -> MachineStatus:
    return MachineStatus(
        name=machine.name,
        role=machine.role,
        address=machine.address,
        state="off",
        pid=0,
        startedAt=0.0,
        reason="the cluster is stopped",
    )


async def _pod_of(init: init_client.Connection, unit: Unit) -> tuple[str, int]:
    """Return the name of a container's pod, if that is in kube-system, and its restarts. Its log's path has both."""
    try:
        output = str((await init.call("GetUnit", name=unit["Id"])).get("StandardOutput", ""))
    except init_client.InitError:  # removed meanwhile
        return "", 0
    found = _LOG_OF_THE_SYSTEM.match(output)
    return (found["pod"], int(found["attempt"])) if found else ("", 0)


def _with_state(known: Process, unit: Unit, now: float) -> Process:
    """Update whether a process runs, how it has ended, and its crashes in a row."""
    crashed_at = known.crashed_at
    crashes = known.crashes if now - crashed_at < CRASHES_IN_A_ROW_S else 0
    if unit.get("MainPID"):
        return dataclasses.replace(known, state="running", ended="", has_crashed=False, crashes=crashes)
    is_stopped = unit.get("ExecMainCode") == "killed" and unit.get("ExecMainStatus") == signal.SIGTERM
    has_crashed = bool(unit.get("ExecMainStatus")) and not is_stopped
    if has_crashed and known.state == "running":
        crashed_at = now
        crashes += 1
    return dataclasses.replace(
        known, state="dead", ended=_ending(unit), has_crashed=has_crashed, crashes=crashes, crashed_at=crashed_at
    )


def _ending(unit: Unit) -> str:
    status = unit.get("ExecMainStatus", 0)
    if unit.get("ExecMainCode") in ("killed", "dumped"):
        return f"was killed by {next((each.name for each in signal.Signals if each == status), f'signal {status}')}"
    return f"exited with code {status}" if unit.get("ExecMainCode") else "was not started"


def _balancers(ports: Sequence[PortStatus]) -> Iterator[Balancer]:
    for port in ports:
        if port.get("purpose") == host_bindings.LOAD_BALANCER_PORT and (nodes := port.get("machines")):
            yield Balancer(name=port["service"], nodes=nodes)
