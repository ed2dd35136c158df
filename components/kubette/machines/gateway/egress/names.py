"""The machines' name server, on the switch: it knows the host's name, and asks the host's own servers for all others.

It asks from the host's network, so a server on the host's loopback (systemd-resolved, Docker) serves as well as one of
a VPN.
"""

import asyncio
import contextlib
import ipaddress
import socket
from pathlib import Path

from kubette.machines import spec
from kubette.machines.gateway.egress import sockets
from kubette.machines.gateway.egress.packets import Address
from kubette.stdx import tasks

PORT = 53
RESOLV_CONF = Path("/etc/resolv.conf")
SERVERS_MAX = 3  # as the C library has it
SERVER_TIMEOUT_S = 2.0
CLIENT_IDLE_S = 10.0
QUERIES_MAX = 1024  # at one time; the next one waits in the socket
TTL_S = 30


def servers(resolv_conf: str) -> list[str]:
    """Return the addresses of its `nameserver` lines; without any the host itself, as resolv.conf(5) says."""
    found = []
    for words in (line.split() for line in resolv_conf.splitlines()):
        if len(words) > 1 and words[0] == "nameserver":
            with contextlib.suppress(ValueError):
                found.append(str(ipaddress.ip_address(words[1])))
    return found[:SERVERS_MAX] or ["127.0.0.1"]


async def _receive(sock: socket.socket) -> bytes:
    """Receive one DNS message. Over TCP its length comes first (RFC 1035 §4.2.2)."""
    if sock.type == socket.SOCK_DGRAM:
        return await asyncio.get_running_loop().sock_recv(sock, sockets.CHUNK_BYTES)
    return await _exactly(sock, int.from_bytes(await _exactly(sock, 2)))


async def _exactly(sock: socket.socket, count: int) -> bytes:
    data = b""
    while len(data) < count:
        if not (more := await asyncio.get_running_loop().sock_recv(sock, count - len(data))):
            raise EOFError
        data += more
    return data


async def _send(sock: socket.socket, message: bytes) -> None:
    await asyncio.get_running_loop().sock_sendall(
        sock, message if sock.type == socket.SOCK_DGRAM else len(message).to_bytes(2) + message
    )


class NameServer:
    """Forwards DNS queries to the host's servers. When offline, it responds with SERVFAIL at once."""

    def __init__(self, host: sockets.Host, is_offline: bool) -> None:
        self._host = host
        self._is_offline = is_offline
        self._slots = asyncio.Semaphore(QUERIES_MAX)
        self._failed: set[str] = set()  # servers that are asked last

    async def serve(self) -> None:
        address = spec.SWITCH_ADDRESS, PORT
        with (
            sockets.bound(socket.SOCK_STREAM, address) as listener,
            sockets.bound(socket.SOCK_DGRAM, address) as datagrams,
        ):
            async with tasks.Scope() as scope:
                scope.start(sockets.accept_each(listener, self._serve_connection))
                while True:
                    await sockets.readable(datagrams)
                    with contextlib.suppress(BlockingIOError):
                        query, client = datagrams.recvfrom(sockets.CHUNK_BYTES)
                        await self._slots.acquire()
                        scope.start(self._serve_datagram(datagrams, query, client))

    async def _serve_datagram(self, sock: socket.socket, query: bytes, client: Address) -> None:
        with contextlib.suppress(OSError):  # the client asks again
            if answer := await self._answer(query, socket.SOCK_DGRAM):
                sock.sendto(answer, client)
        self._slots.release()

    async def _serve_connection(self, sock: socket.socket) -> None:
        with contextlib.suppress(EOFError):
            while True:
                async with asyncio.timeout(CLIENT_IDLE_S):
                    if not (answer := await self._answer(await _receive(sock), socket.SOCK_STREAM)):
                        return
                    await _send(sock, answer)

    async def _answer(self, wire: bytes, kind: socket.SocketKind) -> bytes:
        """Return the response to a query, or no bytes if the query is malformed."""
        import dnslib

        try:
            query = dnslib.DNSRecord.parse(wire)
            own, is_host = query.reply(aa=0), query.q.qname == spec.HOST_NAME
            if not is_host:
                own.header.rcode = dnslib.RCODE.SERVFAIL
            elif query.q.qtype == dnslib.QTYPE.A:
                own.add_answer(dnslib.RR(query.q.qname, rdata=dnslib.A(spec.SWITCH_ADDRESS), ttl=TTL_S))
            otherwise = bytes(own.pack())
        except Exception:  # dnslib lets many kinds through
            return b""
        return otherwise if is_host or self._is_offline else await self._ask(wire, kind) or otherwise

    async def _ask(self, wire: bytes, kind: socket.SocketKind) -> bytes:
        for server in self._servers():
            try:
                async with asyncio.timeout(SERVER_TIMEOUT_S):
                    with await self._host.connect(kind, (server, PORT)) as sock:
                        await _send(sock, wire)
                        answer = await _receive(sock)
            except (OSError, EOFError):
                self._failed.add(server)
                continue
            self._failed.discard(server)
            return answer
        return b""

    def _servers(self) -> list[str]:
        """Return the host's servers, failed ones last. They are read each time, because a laptop changes networks."""
        try:
            found = servers(RESOLV_CONF.read_text(errors="replace"))
        except OSError:
            found = servers("")
        self._failed.intersection_update(found)
        return sorted(found, key=self._failed.__contains__)
