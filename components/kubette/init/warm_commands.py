"""Runs the commands that people type as forks of PID 1, which has their imports already.

The script of such a command first calls `commands/warm_client.py`. That process stays where the shell has started it,
passes signals on, and ends as the fork ends. The fork gets its descriptors, arguments, environment and settings.

A fork of PID 1 is in another session, and has PID 1's user, namespaces and cgroups. So PID 1 declines unless that makes
no difference (`execution/callers.py`), and the script then runs the command itself. Some differences remain: `ps` shows
both processes, `time` misses the fork's CPU time, and a job that `bg` has continued can still read the terminal.

Only root may connect. The messages are these, each in a packet of its own:

    client   the program's name, argv, environment and descriptors' numbers in `marshal`'s format, with the descriptors
    PID 1    STARTED, or it closes the connection to decline
    client   any number of signals, each as one byte; closing the connection kills the fork
    PID 1    the exit code in decimal digits, which is negative after a signal
"""

import asyncio
import contextlib
import marshal
import os
import signal
import socket
from collections.abc import Sequence
from pathlib import Path

from kubette.component_base import logs
from kubette.component_base.installation import programs
from kubette.init.commands.warm_client import SOCKET_PATH, STARTED
from kubette.init.execution import callers, spawn
from kubette.init.manager import Manager
from kubette.stdx import peers, ready, tasks, unix_sockets

log = logs.logger(__name__)

CLIENTS_MAX = 100  # PID 1 declines further commands, because its services need descriptors too.
REQUEST_BYTES_MAX = 64 << 10
_DESCRIPTORS_MAX = 32
_DESCRIPTOR_NUMBER_MAX = 511  # The fork needs room for copies above it, and its limit may be 1,024.
_ACCEPT_PAUSE_S = 1.0
# With these words, etcdctl may start a program of the user's, which must stay in the user's session.
_STARTING_PROGRAMS = frozenset({"lock", "watch", "exec-watch", "migrate"})


def may_fork(program: str, arguments: Sequence[str]) -> bool:
    """Return whether a command line can run outside the session in which it was typed."""
    if program in ("etcd", "kubelet"):  # A server that a user starts by hand should be one process.
        return list(arguments) == ["--version"] or programs.SCRATCH_ETCD_FLAG in arguments
    if program == "etcdctl":
        return _STARTING_PROGRAMS.isdisjoint(arguments)
    return program in programs.FORKED_COMMANDS


def listen() -> socket.socket:
    listener = unix_sockets.listen(Path(SOCKET_PATH), socket.SOCK_SEQPACKET)
    listener.setblocking(False)
    return listener


async def serve(manager: Manager, scope: tasks.Scope, listener: socket.socket) -> None:
    """Accept clients until this is cancelled. Their connections live in `scope`."""
    clients: set[asyncio.Task[None]] = set()
    with listener:
        while True:
            try:
                connection, _ = await asyncio.get_running_loop().sock_accept(listener)
            except OSError as error:
                log.warning("Accepting a command failed", err=error)
                await asyncio.sleep(_ACCEPT_PAUSE_S)
                continue
            if len(clients) >= CLIENTS_MAX:
                connection.close()
                continue
            client = scope.start(_serve_client(manager, connection))
            clients.add(client)
            client.add_done_callback(clients.discard)


async def _serve_client(manager: Manager, connection: socket.socket) -> None:
    with connection, contextlib.suppress(OSError):  # The client has gone, or it will run the command itself.
        await ready.readable(connection)
        if started := _maybe_spawn(connection):
            pid, report = started
            await _follow(connection, pid, report, manager.exit_code_of(pid))


def _maybe_spawn(connection: socket.socket) -> tuple[int, int] | None:
    """Read the request, and return what `spawn.spawn` does. Return None to decline."""
    message, received, flags, _ = socket.recv_fds(connection, REQUEST_BYTES_MAX, _DESCRIPTORS_MAX)
    try:
        if not message or flags & (socket.MSG_TRUNC | socket.MSG_CTRUNC):
            return None
        program, argv, environment, numbers = marshal.loads(message)
        has_streams = numbers[:3] == [0, 1, 2]
        if not has_streams or numbers[-1] > _DESCRIPTOR_NUMBER_MAX or not may_fork(program, argv[1:]):
            return None
        stdin, stdout, stderr, *others = received
        caller_pid = peers.credentials(connection).pid
        caller = callers.read(caller_pid, stdin)
        if caller is None:
            return None
        environment.pop(programs.CALLER_VARIABLE, None)
        request = spawn.Request(
            argv=tuple(argv),
            program=argv[0],
            environment={programs.CALLER_VARIABLE: str(caller_pid), **environment},
            stdin=stdin,
            stdout=stdout,
            stderr=stderr,
            other_descriptors=dict(zip(numbers[3:], others, strict=True)),
            entry_point=programs.PROGRAMS[program],
            working_directory=caller.working_directory,
            umask=caller.umask,
            nice=caller.nice,
            limits=caller.limits,
            login_capabilities=caller.capabilities,
        )
        return spawn.spawn(request)
    finally:
        for descriptor in received:
            os.close(descriptor)


async def _follow(connection: socket.socket, pid: int, report: int, exit_code: asyncio.Future[int]) -> None:
    """Tell the client when the fork has begun and how it has ended. The fork never outlives the connection."""

    def send_signal(number: int) -> None:
        if not exit_code.done():  # Otherwise another process may have the ID by now.
            with contextlib.suppress(ProcessLookupError):
                os.killpg(pid, number)

    async def pass_signals() -> None:
        with contextlib.suppress(OSError):
            while numbers := await asyncio.get_running_loop().sock_recv(connection, 1):
                send_signal(numbers[0])
        send_signal(signal.SIGKILL)

    try:
        if await _has_failed(report):
            return
        connection.send(STARTED)
        async with tasks.Scope() as scope:
            scope.start(pass_signals())
            connection.send(b"%d" % await tasks.shielded(exit_code))
    finally:
        send_signal(signal.SIGKILL)


async def _has_failed(report: int) -> bool:
    """Wait until the fork has been prepared, and return whether a step has failed before the program began."""
    try:
        await ready.readable(report)
        return bool(os.read(report, 1))
    finally:
        os.close(report)
