"""Forwards TCP connections and UDP datagrams to machines, with one forwarder for each listening socket.

Each connection fails over separately: the candidates are tried in order until one accepts. If its machine later goes
silent, so does the connection.
"""

import asyncio
import socket
from collections.abc import Callable, Sequence
from typing import cast

from kubette.stdx import tasks, tcp_keepalive, transports

CONNECT_TIMEOUT_S = 1.0
CONNECTIONS_MAX = 4096  # The limit for each forwarder. Further connections are refused.
_UDP_FIRST_DATAGRAMS_MAX = 8
UDP_SESSIONS_MAX = 1024  # The limit for each forwarder. The oldest session is evicted.
UDP_IDLE_S = 60.0
_LINGER_S = 600.0

Candidate = tuple[str, str, int]  # machine, address, port
Candidates = Callable[[], Sequence[Candidate]]
Admits = Callable[[str], bool]  # whether a client's address may use the port


def _everyone(_client: str) -> bool:
    return True


class _End(asyncio.Protocol):
    """One end of a forwarded connection; what it receives, its peer sends.

    With `half_close` an end of input is passed on and the other direction stays open until it ends too. TLS has no use
    for that, and a TLS client would wait a long time for a killed server to close the session. So for TLS, the end of
    one direction ends both. TLS also notices a stream that is cut short, while other protocols need to be sent a reset.
    """

    def __init__(self, half_close: bool) -> None:
        self.transport: asyncio.Transport | None = None
        self.peer: _End | None = None
        self._half_close = half_close
        self.has_ended = False

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self.transport = cast(asyncio.Transport, transport)

    def _open_peer(self) -> asyncio.Transport | None:
        """Return the peer's transport if it is still open.

        uvloop closes a transport some time before it calls `connection_lost`, and raises if it is used in between.
        """
        transport = self.peer.transport if self.peer is not None else None
        return None if transport is None or transport.is_closing() else transport

    def _was_reset(self) -> bool:
        assert self.transport is not None
        try:
            transports.check_end(self.transport)
        except OSError:
            return True
        return False

    def break_off(self) -> None:
        if self.transport is None:
            return
        if self._half_close:
            transports.reset(self.transport)
        else:
            self.transport.abort()

    def data_received(self, data: bytes) -> None:
        if (transport := self._open_peer()) is not None:
            transport.write(data)

    def eof_received(self) -> bool:
        self.has_ended = True
        transport = self._open_peer()
        if self.peer is None or transport is None:
            return False
        if self._half_close and self._was_reset():
            self.peer.break_off()
            return False
        if not self._half_close and isinstance(self.peer, _Inbound):
            self.peer.linger()
            self.peer = None  # Otherwise `connection_lost` would close the client's end too.
            return False
        if not self._half_close or self.peer.has_ended:
            # The peer is told now, because `connection_lost` waits until this end has read what is left for it.
            transport.close()
            return False
        transport.write_eof()
        return True

    def pause_writing(self) -> None:
        if (transport := self._open_peer()) is not None:
            transport.pause_reading()

    def resume_writing(self) -> None:
        if (transport := self._open_peer()) is not None:
            transport.resume_reading()

    def connection_lost(self, exc: Exception | None) -> None:
        transport = self._open_peer()
        if self.peer is None or transport is None:
            return
        if exc is None:
            transport.close()
        elif not self._half_close and isinstance(self.peer, _Inbound):
            # An HTTP/2 client's ping makes a server that has just exited send a reset. Its last response is still due.
            self.peer.linger()
        else:
            self.peer.break_off()


class _Inbound(_End):
    """The client's end."""

    def __init__(self, forwarder: "TcpForwarder") -> None:
        super().__init__(forwarder.half_close)
        self._forwarder = forwarder
        self.machine = ""
        self._early = b""  # data that the client sent before a machine was connected
        self._linger: asyncio.TimerHandle | None = None

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        super().connection_made(transport)
        self._forwarder.admit(self)

    def data_received(self, data: bytes) -> None:
        if self.peer is None and self.transport is not None:
            self._early += data
            # This is not done in connection_made, where the loop may not have started reading.
            self.transport.pause_reading()
            return
        super().data_received(data)

    def eof_received(self) -> bool:
        if self.peer is None and self._half_close:
            self.has_ended = True
            return True  # `link` passes the EOF on to the machine.
        return super().eof_received()

    def linger(self) -> None:
        """Pass on the server's end, and discard what the client sends until it hangs up.

        A slow reader's ping to a closed socket would cause a reset, and lose the rest of a command's output.
        """
        assert self.transport is not None
        self.transport.write_eof()
        self.transport.resume_reading()
        self._linger = asyncio.get_running_loop().call_later(_LINGER_S, self.transport.abort)

    def link(self, machine: str, outbound: _End) -> None:
        """Attach the connection to a machine, and pass on what the client has sent so far."""
        assert self.transport is not None
        assert outbound.transport is not None
        self.machine = machine
        self.peer = outbound
        if self._early:
            outbound.transport.write(self._early)
            self._early = b""
        if self.has_ended:
            outbound.transport.write_eof()
        self.transport.resume_reading()

    def connection_lost(self, exc: Exception | None) -> None:
        super().connection_lost(exc)
        self._forwarder.connections.discard(self)
        if self._linger is not None:
            self._linger.cancel()


class TcpForwarder:
    """Accepts on one listening socket and forwards each connection to the first candidate that takes it.

    With `silence_s_max`, an idle connection ends when its machine has been silent for that long, or has rebooted.
    `on_refused` is called with each machine that refuses a connection.
    """

    def __init__(
        self,
        scope: tasks.Scope,
        candidates: Candidates,
        half_close: bool = True,
        admits: Admits = _everyone,
        silence_s_max: int = 0,
        on_refused: Callable[[str], None] = lambda machine: None,
    ) -> None:
        self._on_refused = on_refused
        self._silence_s_max = silence_s_max
        self._admits = admits
        self._scope = scope
        self._candidates = candidates
        self.half_close = half_close
        self._server: asyncio.Server | None = None
        self.connections: set[_Inbound] = set()

    async def start(self, listener: socket.socket) -> None:
        self._server = await asyncio.get_running_loop().create_server(lambda: _Inbound(self), sock=listener)

    def admit(self, inbound: _Inbound) -> None:
        assert inbound.transport is not None
        client = inbound.transport.get_extra_info("peername")
        if len(self.connections) >= CONNECTIONS_MAX or not client or not self._admits(client[0]):
            inbound.transport.abort()
            return
        self.connections.add(inbound)
        self._scope.start(self._connect(inbound))

    async def _connect(self, inbound: _Inbound) -> None:
        loop = asyncio.get_running_loop()
        for machine, address, port in self._candidates():
            outbound = _End(self.half_close)
            outbound.peer = inbound
            try:
                async with asyncio.timeout(CONNECT_TIMEOUT_S):
                    await loop.create_connection(lambda end=outbound: end, address, port)  # type: ignore[misc]
            except ConnectionRefusedError:
                self._on_refused(machine)
                continue
            except (OSError, TimeoutError):
                continue
            assert inbound.transport is not None
            if inbound.transport.is_closing():
                assert outbound.transport is not None
                outbound.transport.abort()
                return
            if outbound.transport is None or outbound.transport.is_closing():
                break  # it accepted and hung up
            if self._silence_s_max:
                tcp_keepalive.limit_silence(outbound.transport.get_extra_info("socket"), self._silence_s_max)
            inbound.link(machine, outbound)
            return
        if inbound.transport is not None:
            inbound.transport.abort()  # No candidate has accepted. The client sees a reset, as from a closed port.

    def cut(self, machine: str) -> None:
        """End the connections that go to a machine."""
        for inbound in [c for c in self.connections if c.machine == machine]:
            for end in (inbound, inbound.peer):
                if end is not None:
                    end.break_off()

    async def close(self) -> None:
        """Close the listening socket and every connection."""
        if self._server is not None:
            self._server.close()
        for inbound in list(self.connections):
            if inbound.transport is not None:
                inbound.transport.abort()


class _Session(asyncio.DatagramProtocol):
    """The machine's side of one UDP client."""

    def __init__(self, forwarder: "UdpForwarder", client: tuple[str, int], machine: str) -> None:
        self._forwarder = forwarder
        self.client = client
        self.machine = machine
        self.transport: asyncio.DatagramTransport | None = None
        self.used = 0.0
        # Until the machine responds: the client's first datagrams, and the candidates that may get them next.
        self.first_datagrams: list[bytes] = []
        self.others: Sequence[Candidate] = ()

    def send(self, data: bytes) -> None:
        is_needed_later = self.transport is None or bool(self.others)
        if is_needed_later and len(self.first_datagrams) < _UDP_FIRST_DATAGRAMS_MAX:
            self.first_datagrams.append(data)
        if self.transport is not None:
            self.transport.sendto(data)

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self.transport = cast(asyncio.DatagramTransport, transport)
        for data in self.first_datagrams:
            if not transport.is_closing():  # The machine may have refused an earlier one already.
                self.transport.sendto(data)

    def datagram_received(self, data: bytes, addr: tuple[str, int]) -> None:
        self.first_datagrams = []
        self.others = ()
        self._forwarder.answer(self, data)

    def error_received(self, exc: Exception) -> None:
        self._forwarder.fail_over(self)  # port unreachable


class UdpForwarder(asyncio.DatagramProtocol):
    """Forwards datagrams; a client keeps its machine while it keeps talking."""

    def __init__(self, scope: tasks.Scope, candidates: Candidates, admits: Admits = _everyone) -> None:
        self._admits = admits
        self._scope = scope
        self._candidates = candidates
        self._transport: asyncio.DatagramTransport | None = None
        self._sessions: dict[tuple[str, int], _Session] = {}
        self._loop = asyncio.get_running_loop()

    async def start(self, listener: socket.socket) -> None:
        await self._loop.create_datagram_endpoint(lambda: self, sock=listener)

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = cast(asyncio.DatagramTransport, transport)

    def datagram_received(self, data: bytes, addr: tuple[str, int]) -> None:
        session = self._sessions.get(addr)
        if session is not None:
            session.used = self._loop.time()
            session.send(data)
        elif self._admits(addr[0]):
            self._open(addr, [data], self._candidates())

    def fail_over(self, session: _Session) -> None:
        """Give the first datagrams to the next candidate. Without one, the client's next datagram chooses again."""
        self.drop(session)
        if session.client not in self._sessions:
            self._open(session.client, session.first_datagrams, session.others)

    def _open(self, client: tuple[str, int], datagrams: list[bytes], candidates: Sequence[Candidate]) -> None:
        """List the session before it is connected, or the client's next datagram would open a second one."""
        if not candidates or self._transport is None:
            return
        now = self._loop.time()
        for session in [s for s in self._sessions.values() if now - s.used > UDP_IDLE_S]:
            self.drop(session)
        if len(self._sessions) >= UDP_SESSIONS_MAX:
            self.drop(min(self._sessions.values(), key=lambda s: s.used))
        machine, address, port = candidates[0]
        session = _Session(self, client, machine)
        session.used = now
        session.first_datagrams = datagrams
        session.others = candidates[1:]
        self._sessions[client] = session
        self._scope.start(self._connect(session, address, port))

    async def _connect(self, session: _Session, address: str, port: int) -> None:
        try:
            await self._loop.create_datagram_endpoint(lambda: session, remote_addr=(address, port))
        except OSError:
            self.drop(session)
        if self._sessions.get(session.client) is not session:  # It may have been dropped before it had a socket.
            self.drop(session)

    def answer(self, session: _Session, data: bytes) -> None:
        session.used = self._loop.time()
        if self._transport is not None:
            self._transport.sendto(data, session.client)

    def drop(self, session: _Session) -> None:
        if self._sessions.get(session.client) is session:
            del self._sessions[session.client]
        if session.transport is not None:
            session.transport.close()

    def cut(self, machine: str) -> None:
        for session in [s for s in self._sessions.values() if s.machine == machine]:
            self.drop(session)

    async def close(self) -> None:
        for session in list(self._sessions.values()):
            self.drop(session)
        if self._transport is not None:
            self._transport.close()
