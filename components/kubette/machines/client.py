"""The client of a supervisor's control socket.

with client.Control(layout.of("kubette")) as control:
    control.call("StopMachine", name="node01")
    control.machine("node01")["pid"]
"""

from typing import Any

from kubette.machines import layout, os_errors, stopped_processes
from kubette.machines.errors import ControlError
from kubette.machines.statuses import MachineStatus, SupervisorStatus
from kubette.stdx import json_lines, unix_sockets

ANSWER_TIMEOUT_S = 120.0  # a stop waits for the machine's own time limit


class Control:
    """One connection to the supervisor. Responses arrive in the order of the calls.

    Only `Status`, `ReloadGateway` and `Shutdown` are the same in every build, so only a stop may pass `any_build`.
    """

    def __init__(self, cluster_dir: layout.Layout, *, any_build: bool = False) -> None:
        if not any_build:
            cluster_dir.check_build()
        try:
            self._sock = unix_sockets.connect(cluster_dir.control_socket, ANSWER_TIMEOUT_S)
        except OSError as error:
            if isinstance(error, PermissionError) or error.errno in os_errors.SHORTAGES:
                error.filename = cluster_dir.control_socket
                raise ControlError(os_errors.describe(error, cluster_dir.root)) from None
            what = (
                "is not running; start it with: kubette up"
                if cluster_dir.exists()
                else "not found; start one with: kubette up"
            )
            extra = "" if cluster_dir.root.name == "kubette" else f" --name {cluster_dir.root.name}"
            raise ControlError(f'cluster "{cluster_dir.root.name}" {what}{extra}') from None
        self._cluster_dir = cluster_dir
        self._last_id = 0

    def __enter__(self) -> "Control":
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def close(self) -> None:
        self._sock.close()

    def send(self, method: str, **params: object) -> int:
        """Send a request without waiting; returns its id."""
        self._last_id += 1
        json_lines.send(self._sock, {"id": self._last_id, "method": method, "params": params})
        return self._last_id

    def receive(self) -> dict[str, Any]:
        """Return the next response, whichever request it belongs to."""
        try:
            stopped_processes.wait_for_response(self._sock, self._cluster_dir)
            return json_lines.receive(self._sock)
        except TimeoutError:
            raise ControlError("the cluster's supervisor does not respond") from None
        except OSError:
            raise ControlError("the cluster's supervisor closed the connection") from None

    def call(self, method: str, **params: object) -> Any:
        """Send a request and return its result. Raises ControlError with the supervisor's message."""
        self.send(method, **params)
        return self.result(self.receive())

    def result(self, answer: dict[str, Any]) -> Any:
        if "error" in answer:
            raise ControlError(answer["error"]["message"])
        return answer["result"]

    def status(self) -> SupervisorStatus:
        status: SupervisorStatus = self.call("Status")
        return status

    def init_pids(self, state: str = "running") -> dict[str, int]:
        """Return the PID 1 of each machine in this state, by the machine's name."""
        return {each["name"]: each["pid"] for each in self.status()["machines"] if each["state"] == state}

    def machine(self, name: str) -> MachineStatus:
        """Return a machine's status. Raises ControlError for an unknown name."""
        machines = self.status()["machines"]
        for machine in machines:
            if machine["name"] == name:
                return machine
        cluster = self._cluster_dir.load()
        if cluster.is_copy:
            raise ControlError(cluster.no_machine_in_copy(name))
        raise ControlError(f'machine "{name}" not found (the cluster has {", ".join(m["name"] for m in machines)})')
