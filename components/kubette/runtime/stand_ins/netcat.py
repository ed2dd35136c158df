"""BusyBox's nc, as the images busybox and alpine build it (networking/nc_bloaty.c), and its telnet.

It is used even on a machine that has an nc, because the variants of that program disagree about `-l -p` and `-e`.
"""

import contextlib
import errno
import getopt
import os
import re
import select
import signal
import socket
import sys
import time
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any, NoReturn

from kubette.runtime.stand_ins import applet, http_server
from kubette.runtime.stand_ins.applet import AppletError
from kubette.stdx import forking, ip_family

USAGE = "Usage: nc [-nuvz] [-w SEC] [-s ADDR] [-p PORT] HOST PORT [-e PROG]\n       nc [-kuv] -l -p PORT [-e PROG]"
CHUNK_BYTES = 8192
# With -w, a connection ends after this many periods of silence.
SILENCES_MAX = 2
# Without -w, a scan waits this long for the host to report a closed UDP port.
UDP_REFUSAL_S = 0.5


@dataclass(frozen=True, slots=True)
class Request:
    """Holds the command line."""

    host: str
    port: int
    local_host: str
    local_port: int
    program: Sequence[str]
    timeout_s: float | None
    verbosity: int
    listens: bool
    is_persistent: bool
    is_udp: bool
    only_scans: bool


def parse(words: Sequence[str]) -> Request:
    """Read the command line. Everything after `-e` belongs to the program."""
    program: Sequence[str] = ()
    for index, word in enumerate(words):
        if re.fullmatch("-[nuvlkz]*e", word):
            program = words[index + 1 :]
            words = [*words[:index], *([word[:-1]] if word != "-e" else [])]
            break
    options, names = getopt.gnu_getopt(list(words), "np:s:uvw:lkz")
    given = dict(options)
    switches = [name for name, _ in options]
    if len(names) > 2 or not (names or "-l" in given):
        raise getopt.GetoptError("")
    return Request(
        host=names[0] if names else "",
        port=_port(names[1]) if len(names) == 2 else 0,
        local_host=given.get("-s", ""),
        local_port=_port(given.get("-p", "0")),
        program=program,
        timeout_s=int(given.get("-w", 0)) or None,
        verbosity=switches.count("-v"),
        listens="-l" in given,
        is_persistent="-k" in given or switches.count("-l") > 1,
        is_udp="-u" in given,
        only_scans="-z" in given,
    )


def _port(text: str) -> int:
    if text.isdecimal() and int(text) < 1 << 16:
        return int(text)
    try:
        return socket.getservbyname(text)
    except OSError:
        raise AppletError(f"bad port '{text}'") from None


def _say(request: Request, text: str) -> None:
    if request.verbosity:
        print(text, file=sys.stderr, flush=True)


def _shown(address: Any) -> str:
    return ip_family.host_port(address[0], address[1])


def _bound_socket(request: Request, default_host: str) -> socket.socket:
    host = applet.address_of(request.local_host) if request.local_host else default_host
    bound = socket.socket(ip_family.of(host).number, socket.SOCK_DGRAM if request.is_udp else socket.SOCK_STREAM)
    bound.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    try:
        bound.bind((host, request.local_port))
    except OSError as error:
        bound.close()
        raise AppletError(f"bind: {error.strerror}") from None
    bound.settimeout(request.timeout_s)
    return bound


def _connect(request: Request) -> int:
    address = applet.address_of(request.host)
    peer = f"{request.host} ({ip_family.host_port(address, request.port)})"
    with _bound_socket(request, "::" if ":" in address else "0.0.0.0") as connection:
        try:
            connection.connect((address, request.port))
            if request.is_udp and request.only_scans:
                # The second datagram fails if the host has refused the first.
                connection.send(b"\0")
                time.sleep(request.timeout_s or UDP_REFUSAL_S)
                connection.send(b"\0")
        except OSError as error:
            # A scan of many ports would drown in refusals, so they take a second -v.
            if request.verbosity > 1 or error.errno != errno.ECONNREFUSED:
                _say(request, f"nc: {peer}: {os.strerror(error.errno or errno.ETIMEDOUT)}")
            return 1
        _say(request, f"{peer} open")
        if not request.only_scans:
            _use(connection, request)
    return 0


def _listen(request: Request) -> int:
    # When it listens, HOST and PORT name the only client that may connect.
    allowed_host = applet.address_of(request.host) if request.host else ""
    with _bound_socket(request, http_server.widest("")) as listener:
        if not request.is_udp:
            listener.listen()
        _say(request, f"listening on {_shown(listener.getsockname())} ...")
        while True:
            connection = _accept(listener, allowed_host, request.port)
            peer = _shown(connection.getpeername())
            _say(request, f"connect to {_shown(connection.getsockname())} from {peer} ({peer})")
            if request.is_udp or not (request.is_persistent and request.program):
                break
            with connection:
                _start_server(connection, request.program)
    with connection:
        _use(connection, request)
    return 0


def _accept(listener: socket.socket, allowed_host: str, allowed_port: int) -> socket.socket:
    """Return a connection to the next client. For UDP, that is the sender of the first datagram."""
    try:
        if listener.type == socket.SOCK_DGRAM:
            listener.connect(listener.recvfrom(1, socket.MSG_PEEK)[1])
            return listener.dup()
        while True:
            connection, peer = listener.accept()
            if allowed_host in ("", http_server.plain(peer[0])) and allowed_port in (0, peer[1]):
                return connection
            connection.close()
    except TimeoutError:
        raise AppletError("timeout") from None


def _start_server(connection: socket.socket, program: Sequence[str]) -> None:
    signal.signal(signal.SIGCHLD, signal.SIG_IGN)  # Nobody waits for the servers, and they must leave no zombies.
    forking.start(lambda: applet.run("nc", USAGE, lambda: _execute(connection, program)))


def _use(connection: socket.socket, request: Request) -> None:
    if request.program:
        _execute(connection, request.program)
    relay(connection, request.timeout_s)


def _execute(connection: socket.socket, program: Sequence[str]) -> NoReturn:
    connection.setblocking(True)
    os.dup2(connection.fileno(), 0)
    os.dup2(connection.fileno(), 1)
    for ignored in (signal.SIGCHLD, signal.SIGPIPE):
        signal.signal(ignored, signal.SIG_DFL)
    try:
        os.execvp(program[0], list(program))
    except OSError as error:
        raise AppletError(f"can't execute '{program[0]}': {error.strerror}") from None


def relay(connection: socket.socket, silence_s: float | None, ends_with_either: bool = False) -> None:
    """Copy between the standard streams and the connection, until both directions have ended."""
    connection.setblocking(False)
    network = connection.fileno()
    sources = {0, network}
    unsent = b""
    silences = 0
    while sources and silences < SILENCES_MAX and not (ends_with_either and len(sources) == 1):
        # The connection is read while input waits to be sent, or a server that echoes would block both ends.
        watched = sources - {0} if unsent else sources
        readable, writable, _ = select.select(watched, [network] if unsent else [], [], silence_s)
        if not readable and not writable:
            silences += 1
        if network in readable and not _show_received(connection):
            sources.remove(network)
        if writable:
            unsent = _send_some(connection, unsent)
        if 0 in readable and not (unsent := os.read(0, CHUNK_BYTES)):
            sources.remove(0)
            with contextlib.suppress(OSError):
                connection.shutdown(socket.SHUT_WR)


def _show_received(connection: socket.socket) -> bool:
    """Copy what has arrived to the output, and return whether more may come."""
    try:
        data = connection.recv(1 << 16)
    except BlockingIOError:
        return True
    except OSError:
        return False
    sys.stdout.buffer.write(data)
    sys.stdout.buffer.flush()
    return bool(data)


def _send_some(connection: socket.socket, data: bytes) -> bytes:
    """Return what is left to send."""
    try:
        return data[connection.send(data) :]
    except BlockingIOError:
        return data


def _nc(words: Sequence[str]) -> int:
    request = parse(words)
    # Unlike most programs, nc ends on these signals even as a container's first process.
    for which in (signal.SIGINT, signal.SIGQUIT, signal.SIGTERM):
        signal.signal(which, lambda number, _: sys.exit(128 + number))
    return _listen(request) if request.listens else _connect(request)


def _telnet(words: Sequence[str]) -> int:
    """Run telnet. People use it to test a port, so it negotiates no options with a real telnet server."""
    _, names = getopt.gnu_getopt(list(words), "")
    if len(names) not in (1, 2):
        raise getopt.GetoptError("")
    address = applet.address_of(names[0])
    port = _port(names[1]) if len(names) == 2 else 23
    try:
        connection = socket.create_connection((address, port))
    except OSError as error:
        raise AppletError(f"can't connect to remote host ({address}): {error.strerror}") from None
    with connection:
        print(f"Connected to {names[0]}", flush=True)
        relay(connection, None, ends_with_either=True)
    return 0


nc = applet.main("nc", USAGE, _nc)
telnet = applet.main("telnet", "Usage: telnet HOST [PORT]", _telnet)
