"""Follows machines, processes and faults through the supervisor, each machine's init and the fault journal."""

import asyncio
import contextlib
import signal
from collections.abc import Callable, Mapping, Sequence
from typing import Any

from kubette.cluster import fault_journal
from kubette.component_base.installation import foreign_program
from kubette.component_base.node import init_client
from kubette.machines import client, layout, spec
from kubette.machines.disk import replacements
from kubette.stdx import tasks
from kubette.stdx.clock import SYSTEM_CLOCK
from kubette.tools import host_view
from kubette.tools.check.processes import COMPONENTS
from kubette.tools.ui.world import Thing, World

Unit = dict[str, Any]

ASK_EVERY_S = 0.5  # the supervisor has no events
_CONTAINER = "cri container "
_OF_THE_SYSTEM = "cri:/var/log/pods/kube-system_"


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
        self._faults: tuple[object, list[Thing]] = (None, [])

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

    async def look(self) -> None:
        machines, faults = await asyncio.to_thread(self._ask)
        now = SYSTEM_CLOCK.wall()
        self.pids = {each["name"]: each["pid"] for each in machines if each["state"] in ("running", "stopping")}
        self._world.replace("fault/", {f"fault/{each['id']}": each for each in faults}, now)
        self._world.replace("machine/", {f"machine/{each['name']}": _machine(each) for each in machines}, now)
        for name in (each["name"] for each in machines if each["state"] == "off"):
            self._lose_power(name, now)

    def _ask(self) -> tuple[Sequence[Mapping[str, Any]], list[Thing]]:
        """Return the machines, and the faults in force."""
        try:
            status = host_view.status(self._cluster_dir)
            return status["machines"], self._in_force(status["pid"])
        except (client.ControlError, OSError):
            stopped = {"state": "off", "pid": 0, "reason": "the cluster is stopped"}
            return [
                {"name": each.name, "role": each.role, "address": each.address, **stopped}
                for each in self._cluster.machines
            ], []

    def _in_force(self, supervisor: int) -> list[Thing]:
        path = fault_journal.path(self._cluster_dir)
        version = supervisor, path.stat().st_size if path.exists() else 0
        if version != self._faults[0]:
            fields = ("id", "fault", "machines", "peers", "component", "command", "proof")
            things = []
            for fault in fault_journal.in_force(self._cluster_dir):
                shown = {name: fault.get(name) for name in fields}
                things.append({"kind": "fault", **shown})
            self._faults = (version, things)
        return self._faults[1]

    def _lose_power(self, machine: str, now: float) -> None:
        for key in (f"process/{machine}/{name}" for name in COMPONENTS):
            if (process := self._world.things.get(key)) and process["state"] == "running":
                self._world.put(key, {**process, "state": "dead", "ended": "ended with its machine"}, now)

    async def _follow(self, machine: str, pid: int) -> None:
        """Follow a machine's units until its init closes the connection."""
        with contextlib.suppress(init_client.InitUnavailable, init_client.InitError, TimeoutError):
            async with init_client.connect(f"/proc/{pid}/root{init_client.SOCKET_PATH}") as init:
                await init.call("Subscribe")
                found = {}
                for unit in sorted(
                    await init.call("ListUnits"), key=lambda unit: unit.get("ExecMainStartTimestamp") or 0
                ):
                    if process := await self._process(init, machine, unit):
                        found[f"process/{machine}/{process['name']}"] = process
                prefix = f"process/{machine}/"
                gone = {
                    key: thing
                    for key, thing in self._world.things.items()
                    if key.startswith(prefix) and thing["state"] == "dead"
                }
                self._world.replace(prefix, gone | found, SYSTEM_CLOCK.wall())
                async for _, unit in init.events():
                    await self._unit_changed(init, machine, unit)
            self._wake.set()

    async def _unit_changed(self, init: init_client.Connection, machine: str, unit: Unit) -> None:
        for tap in self.taps:
            tap(machine, unit)
        if process := await self._process(init, machine, unit):
            key = f"process/{machine}/{process['name']}"
            known = self._world.things.get(key)
            # The exit of a replaced container must not overwrite its successor's state. Each exit is reported once.
            if (
                known is None
                or process["state"] == "running"
                or (known["unit"] == process["unit"] and known["state"] == "running")
            ):
                self._world.put(key, process, SYSTEM_CLOCK.wall())

    async def _process(self, init: init_client.Connection, machine: str, unit: Unit) -> Thing | None:
        """Return the component that a unit is: a service of that name, or such a container of a pod in kube-system."""
        is_container = unit["Description"].startswith(_CONTAINER)
        name = unit["Description"].removeprefix(_CONTAINER) if is_container else unit["Id"].removesuffix(".service")
        if (
            name not in COMPONENTS
            or unit.get("LoadState") == "not-found"
            or (is_container and unit["ActiveState"] == "activating")
        ):
            return None
        known = self._world.things.get(f"process/{machine}/{name}") or {}
        pod = known["pod"] if known.get("unit") == unit["Id"] else await _pod_of(init, unit) if is_container else ""
        if is_container and not pod:
            return None
        is_running = bool(unit.get("MainPID"))
        state = {"state": "running", "ended": ""} if is_running else {"state": "dead", "ended": _ending(unit)}
        return {
            "kind": "process",
            "name": name,
            "machine": machine,
            "unit": unit["Id"],
            "pod": pod,
            "pid": unit.get("MainPID", 0),
            **self._program(machine, name),
            **state,
        }

    def _program(self, machine: str, component: str) -> Thing:
        """Say whose program a component is. Only a foreign one has an `owner`, which its chip shows."""
        if component == "containerd" and self._cluster.has_containerd:
            return {"program": "the host's"}
        program = replacements.selected(self._cluster_dir, machine, component)
        return {"program": foreign_program.describe(program), **({"owner": program.owner} if program else {})}


async def _pod_of(init: init_client.Connection, unit: Unit) -> str:
    """Return the name of a container's pod, if that is in kube-system."""
    try:
        output = str((await init.call("GetUnit", name=unit["Id"])).get("StandardOutput", ""))
    except init_client.InitError:  # removed meanwhile
        return ""
    return output.removeprefix(_OF_THE_SYSTEM).partition("_")[0] if output.startswith(_OF_THE_SYSTEM) else ""


def _ending(unit: Unit) -> str:
    status = unit.get("ExecMainStatus", 0)
    if unit.get("ExecMainCode") in ("killed", "dumped"):
        return f"was killed by {next((each.name for each in signal.Signals if each == status), f'signal {status}')}"
    return f"exited with code {status}" if unit.get("ExecMainCode") else "was not started"


def _machine(status: Mapping[str, object]) -> Thing:
    return {"kind": "machine", **{name: status[name] for name in ("name", "role", "address", "state", "reason")}}
