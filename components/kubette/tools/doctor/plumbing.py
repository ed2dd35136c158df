"""Finds those of kubette's own processes that a signal has stopped, or that do not respond.

The other facts are gathered through these processes, so the rules would blame whatever lies behind them.
"""

import os
import re
from collections.abc import Iterator
from dataclasses import replace

from kubette.machines import layout, spec, stopped_processes
from kubette.machines.isolation import processes
from kubette.stdx import json_lines, unix_sockets
from kubette.stdx.clock import SYSTEM_CLOCK
from kubette.tools import host_view
from kubette.tools.chaos.names import COMPONENTS
from kubette.tools.doctor import gather
from kubette.tools.doctor.conditions.host import THE_GATEWAY
from kubette.tools.doctor.facts import BALANCERS, BUSY_THREADS_PER_CPU, Facts

_SUPERVISOR = "the supervisor"
_INIT = "PID 1"
_SUPERVISOR_TIMEOUT_S = 10.0
_TITLES = {"cluster": _SUPERVISOR, "gateway": THE_GATEWAY, "tracer": "a tracer", "chaos": "the chaos daemon"}


def facts_of(cluster_dir: layout.Layout, cluster: spec.Cluster, is_asked: bool) -> Facts:
    """Return the facts with the processes that are stalled. Without the supervisor, the facts have no machines."""
    if not cluster_dir.is_running():
        return gather.gather(cluster_dir, cluster, is_asked=is_asked)
    stopped = dict(_on_host(cluster_dir))
    silent = {}
    if _SUPERVISOR in stopped or _is_supervisor_silent(cluster_dir):
        silent[_SUPERVISOR] = "a request for its status has timed out"
        return Facts(SYSTEM_CLOCK.host_wall(), stopped=stopped, silent=silent)
    init_pids = host_view.running_machines(cluster_dir)
    before = _components(init_pids)
    paused = {before[pid]: pid for pid in sorted(processes.stopped_by_signal() & before.keys())}
    stopped |= {_name(*component): pid for component, pid in paused.items()}
    began = SYSTEM_CLOCK.monotonic()
    frozen = [name for program, name in paused if program == _INIT]
    facts = gather.gather(cluster_dir, cluster, frozen, is_asked=is_asked)
    changed = before.items() ^ _components(init_pids).items()
    restarted = tuple(sorted({machine for _, (program, machine) in changed if program == "kube-apiserver"}))
    if facts.objects is None and _has_waiting_connections(cluster.api_port):
        silent[THE_GATEWAY] = f"it accepts no connections on port {cluster.api_port}"
    # A busy host would slow down all machines alike.
    is_host_excused = facts.threads_per_cpu < BUSY_THREADS_PER_CPU or any(each.units for each in facts.powered)
    if is_host_excused and SYSTEM_CLOCK.monotonic() - began >= gather.SCRIPT_TIMEOUT_S:
        inits = [_name(_INIT, machine.name) for machine in facts.powered if not machine.units]
        silent |= dict.fromkeys(inits, "systemctl show did not return")
    return replace(facts, stopped=stopped, silent=silent, restarted_servers=restarted)


def _on_host(cluster_dir: layout.Layout) -> Iterator[tuple[str, int]]:
    """Yield the stopped daemons with their PIDs."""
    for pid in sorted(stopped_processes.find(cluster_dir)):
        title = re.match(r"kubette: ([\w-]+)", host_view.read_text(f"/proc/{pid}/cmdline"))
        if title and title[1] in _TITLES:  # A command that its user has suspended is no failure.
            yield _TITLES[title[1]], pid


def _is_supervisor_silent(cluster_dir: layout.Layout) -> bool:
    try:
        with unix_sockets.connect(cluster_dir.control_socket, _SUPERVISOR_TIMEOUT_S) as connection:
            json_lines.send(connection, {"id": 1, "method": "Status", "params": {}})
            json_lines.receive(connection)
    except OSError as error:  # The next request reports any other error in its usual words.
        return isinstance(error, TimeoutError | BlockingIOError)
    return False


def _components(init_pids: dict[str, int]) -> dict[int, tuple[str, str]]:
    """Return the program and the machine of each component's process, by its PID on the host."""
    found = {}
    for machine, init_pid in init_pids.items():
        for pid in processes.of_machine(init_pid):
            program = os.path.basename(re.split("[\0 ]", host_view.read_text(f"/proc/{pid}/cmdline"))[0])
            if pid == init_pid:
                found[pid] = (_INIT, machine)
            elif program in (*COMPONENTS, *BALANCERS) and not processes.has_terminal(pid):
                found[pid] = (program, machine)
    return found


def _name(program: str, machine: str) -> str:
    return f"{program} {'of' if program == _INIT else 'on'} {machine}"


def _has_waiting_connections(port: int) -> bool:
    """Return whether the listener on a port of the host has left connections in its queue."""
    tables = host_view.read_text("/proc/net/tcp") + host_view.read_text("/proc/net/tcp6")
    return any(int(queue, 16) for queue in re.findall(rf":{port:04X} 0+:0000 0A \w+:(\w+)", tables))
