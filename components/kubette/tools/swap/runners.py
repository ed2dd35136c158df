"""Restarts a component on one machine, whether it is a unit or a container, and follows the new process."""

import asyncio
import contextlib
import enum
import importlib
import json
import signal
from typing import Any, Protocol

from kubette.cluster.access import calls, journal, on_machines
from kubette.cluster.errors import CommandError
from kubette.component_base.installation import programs
from kubette.component_base.node import init_client
from kubette.machines import layout, spec
from kubette.stdx import polling
from kubette.tools import host_view

# Upstream's API server stops listening at once, but then waits a minute for its watches. It keeps no data of its own.
GRACE_S = {"kube-apiserver": 2, "etcd": 30}
DEFAULT_GRACE_S = 10
COMMAND_TIMEOUT_S = 90.0
LOG_LINES = 30
_OF_SYSTEM = "io.kubernetes.pod.namespace=kube-system"


class State(enum.Enum):
    """Describes the state of the process that the last `restart` asked for."""

    PENDING = enum.auto()
    RUNNING = enum.auto()
    EXITED = enum.auto()


class Runner(Protocol):
    def restart(self) -> None: ...

    def state(self) -> State: ...

    def log(self) -> list[str]:
        """Return the last lines that the new process wrote."""


def of(cluster_dir: layout.Layout, cluster: spec.Cluster, machine: str, init_pid: int, component: str) -> Runner:
    """Return what restarts a component on a machine. Raises CommandError if the machine has no such component."""
    definition = host_view.stored_disk(cluster_dir, cluster, machine).definition(component)
    if definition and not definition.is_pod:
        return Unit(cluster_dir, machine, init_pid, component)
    if component == "kube-proxy" or definition:
        return Container(machine, init_pid, component)
    raise CommandError(f'{machine} of cluster "{cluster.name}" has neither a static pod nor a unit for {component}')


class Unit:
    def __init__(self, cluster_dir: layout.Layout, machine: str, init_pid: int, component: str) -> None:
        self._root = cluster_dir.machine_root(machine)
        self._machine = machine
        self._init_pid = init_pid
        self._component = component
        self._previous_start: float | None = None
        self._first_start: float | None = None

    def restart(self) -> None:
        self._systemctl("stop", "--no-block")
        if not polling.wait_for(self._is_stopped, GRACE_S.get(self._component, DEFAULT_GRACE_S)):
            with contextlib.suppress(CommandError):  # It may have exited just now.
                self._systemctl("kill", f"--signal={signal.SIGKILL.name}")
            polling.wait_for(self._is_stopped, COMMAND_TIMEOUT_S)
        self._previous_start = self._properties().get("ExecMainStartTimestamp")
        self._first_start = None
        self._systemctl("reset-failed")
        self._systemctl("start", "--no-block")

    def state(self) -> State:
        unit = self._properties()
        started = unit.get("ExecMainStartTimestamp")
        if not started or started == self._previous_start:
            return State.EXITED if unit["ActiveState"] == "failed" else State.PENDING
        self._first_start = self._first_start or started
        return State.RUNNING if unit.get("MainPID") and started == self._first_start else State.EXITED

    def log(self) -> list[str]:
        lines = journal.tail(self._root, self._component, LOG_LINES)
        start = 0
        previous = ""
        for number, line in enumerate(lines, 1):
            # An automatic restart logs a stop too, but the lines before it say why the program has failed.
            if " systemd[1]: Stopped " in line and "Scheduled restart job" not in previous:
                start = number
            previous = line
        return lines[start:]

    def _is_stopped(self) -> bool:
        return self._properties()["ActiveState"] in ("inactive", "failed")

    def _systemctl(self, *words: str) -> None:
        _run(self._machine, self._init_pid, "systemctl", *words, f"{self._component}.service")

    def _properties(self) -> dict[str, Any]:
        async def ask() -> dict[str, Any]:
            async with init_client.connect(f"/proc/{self._init_pid}/root{init_client.SOCKET_PATH}") as init:
                return dict(await init.call("GetUnit", name=f"{self._component}.service"))

        try:
            return asyncio.run(ask())
        except (OSError, init_client.InitError) as error:
            raise CommandError(f"cannot ask the init of {self._machine}: {error}") from None


class Container:
    """Restarts a component's container. The kubelet starts the new container in the same pod and sandbox."""

    def __init__(self, machine: str, init_pid: int, component: str) -> None:
        self._machine = machine
        self._init_pid = init_pid
        self._component = component
        self._previous: set[str] = set()
        self._new = ""

    def restart(self) -> None:
        self._previous = set(self._states())
        self._new = ""
        grace_s = GRACE_S.get(self._component, DEFAULT_GRACE_S)
        for container in self._previous:
            try:
                self._crictl("stop", f"--timeout={grace_s}", container)
                # The kubelet's back-off counts from an exited container. Without one, it does not wait.
                self._crictl("rm", "--keep-logs", container)
            except CommandError:
                # The kubelet removes exited containers too.
                if self._states().get(container) == "CONTAINER_RUNNING":
                    raise

    def state(self) -> State:
        states = self._states()
        self._new = self._new or next((container for container in states if container not in self._previous), "")
        if not self._new or states.get(self._new) == "CONTAINER_CREATED":
            return State.PENDING
        return State.RUNNING if states.get(self._new) == "CONTAINER_RUNNING" else State.EXITED

    def log(self) -> list[str]:
        # The first container of a program that keeps crashing may be gone already.
        for container in (self._new, *self._states().keys() - self._previous):
            with contextlib.suppress(CommandError):
                if container:
                    return self._crictl("logs", f"--tail={LOG_LINES}", container).splitlines()
        return []

    def _states(self) -> dict[str, str]:
        """Return the states of the component's containers, by their IDs."""
        listed = self._crictl("ps", "--all", "--output=json", f"--name=^{self._component}$", f"--label={_OF_SYSTEM}")
        # A second scheduler may have a container of the same name, in a pod of another name.
        pod = "kube-proxy-" if self._component == "kube-proxy" else f"{self._component}-{self._machine}"
        return {
            container["id"]: container["state"]
            for container in json.loads(listed[listed.index("{") :])["containers"]
            if container["labels"].get("io.kubernetes.pod.name", "").startswith(pod)
        }

    def _crictl(self, *words: str) -> str:
        return _run(self._machine, self._init_pid, "crictl", *words)


def _run(machine: str, init_pid: int, *words: str) -> str:
    importlib.import_module(programs.PROGRAMS[words[0]].partition(":")[0])  # Import it once here, not in every child.
    done = on_machines.run(init_pid, calls.Programs().command(words), COMMAND_TIMEOUT_S)
    if done.code:
        cause = done.output.strip().rpartition("\n")[2] or f"exit code {done.code}"
        raise CommandError(f"{' '.join(words[:2])} failed on {machine}: {cause}")
    return done.output
