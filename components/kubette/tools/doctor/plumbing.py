"""Finds those of kubette's own processes that a signal has stopped, or that do not respond.

The other facts are gathered through these processes, so the rules would blame whatever lies behind them.
"""

import os
import re
from collections.abc import Iterator

from kubette.machines import layout, stopped_processes
from kubette.machines.isolation import processes
from kubette.stdx import json_lines, unix_sockets
from kubette.tools import host_view
from kubette.tools.chaos.names import COMPONENTS
from kubette.tools.doctor.facts import BALANCERS
from kubette.tools.doctor.links import GATEWAY

SUPERVISOR = "the supervisor"
INIT = "PID 1"
_SUPERVISOR_TIMEOUT_S = 10.0
_TITLES = {"cluster": SUPERVISOR, "gateway": GATEWAY, "tracer": "a tracer", "chaos": "the chaos daemon"}


def on_host(cluster_dir: layout.Layout) -> Iterator[tuple[str, int]]:
    """Yield the stopped daemons with their PIDs."""
    for pid in sorted(stopped_processes.find(cluster_dir)):
        title = re.match(r"kubette: ([\w-]+)", host_view.read_text(f"/proc/{pid}/cmdline"))
        if title and title[1] in _TITLES:  # A command that its user has suspended is no failure.
            yield _TITLES[title[1]], pid


def is_supervisor_silent(cluster_dir: layout.Layout) -> bool:
    try:
        with unix_sockets.connect(cluster_dir.control_socket, _SUPERVISOR_TIMEOUT_S) as connection:
            json_lines.send(connection, {"id": 1, "method": "Status", "params": {}})
            json_lines.receive(connection)
    except OSError as error:  # The next request reports any other error in its usual words.
        return isinstance(error, TimeoutError | BlockingIOError)
    return False


def components(init_pids: dict[str, int]) -> dict[int, tuple[str, str]]:
    """Return the program and the machine of each component's process, by its PID on the host."""
    found = {}
    for machine, init_pid in init_pids.items():
        for pid in processes.of_machine(init_pid):
            program = os.path.basename(re.split("[\0 ]", host_view.read_text(f"/proc/{pid}/cmdline"))[0])
            if pid == init_pid:
                found[pid] = (INIT, machine)
            elif program in (*COMPONENTS, *BALANCERS) and not processes.has_terminal(pid):
                found[pid] = (program, machine)
    return found


def name(program: str, machine: str) -> str:
    return f"{program} {'of' if program == INIT else 'on'} {machine}"


def has_waiting_connections(port: int) -> bool:
    """Return whether the listener on a port of the host has left connections in its queue."""
    tables = host_view.read_text("/proc/net/tcp") + host_view.read_text("/proc/net/tcp6")
    return any(int(queue, 16) for queue in re.findall(rf":{port:04X} 0+:0000 0A \w+:(\w+)", tables))
