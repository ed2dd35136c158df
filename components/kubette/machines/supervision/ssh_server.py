"""Serves `ssh node01` on a machine. This is the supervisor's side of ssh between the machines of one cluster.

Every machine has a socket of the supervisor, which only its root can use. A client sends its standard streams and a
command. A child of the supervisor enters the other machine with them, as `kubette ssh` does from the host, and responds
with the command's exit status. No key is needed, because root on one machine of a practice cluster is meant to reach
the others. Machines that are powered off or in another cluster cannot be reached.
"""

import os
import select
import signal
import socket
from collections.abc import Callable
from pathlib import Path

from kubette.kernel import descriptors
from kubette.machines.isolation import enter, namespaces
from kubette.machines.sshd import settings
from kubette.stdx import forking, json_lines

REQUEST_BYTES_MAX = 1 << 17
STREAMS = 3
HUNG_UP = 255  # ssh's own exit status


def answer(connection: socket.socket, init_pid: Callable[[str], int]) -> None:
    """Serve one client. `init_pid` returns 0 for a machine that is off, and raises LookupError for an unknown one."""
    text, descriptors, _, _ = socket.recv_fds(connection, REQUEST_BYTES_MAX, STREAMS)
    request = json_lines.decode(text)
    name = str(request["machine"])
    command = [str(word) for word in request["command"]]
    term = str(request["term"])
    if len(descriptors) != STREAMS:
        raise ValueError("no streams")
    try:
        pid = init_pid(name)
    except LookupError:
        json_lines.maybe_send(connection, {"error": "resolve"})
        return
    if not pid:
        json_lines.maybe_send(connection, {"error": "route"})
        return
    if refusal := settings.refusal(Path(f"/proc/{pid}/root"), str(request.get("user", "root"))):
        json_lines.maybe_send(connection, {"error": refusal})
        return
    terminal = bool(request["terminal"])
    child = forking.start(lambda: _enter(descriptors, pid, command, term, terminal), HUNG_UP)
    for descriptor in descriptors:
        os.close(descriptor)
    connection.settimeout(None)
    json_lines.maybe_send(connection, {"code": _watch(child, connection)})


def _enter(descriptors: list[int], pid: int, command: list[str], term: str, terminal: bool) -> int:
    """Run the command on the machine with the client's streams, and return its exit code."""
    try:
        os.setsid()
        namespaces.die_with_parent(signal.SIGKILL)
        forking.set_streams(*descriptors)
        forking.close_all_but({0, 1, 2})
        os.environ["TERM"] = term
        return enter.run(pid, command, terminal=terminal)
    except enter.EnterError as error:
        os.write(2, f"ssh: {error}\n".encode())
        return HUNG_UP


def _watch(child: int, connection: socket.socket) -> int:
    """Wait for the command's exit code. Pass on window changes, and send SIGHUP if the client goes away."""
    ended = descriptors.pidfd_open(child)
    hung_up = False
    while True:
        readable, _, _ = select.select([ended] if hung_up else [ended, connection.fileno()], [], [])
        if ended in readable:
            return os.waitstatus_to_exitcode(os.waitpid(child, 0)[1])
        try:
            word = connection.recv(64)
        except OSError:
            word = b""
        hung_up = not word
        os.kill(child, signal.SIGHUP if hung_up else signal.SIGWINCH)
