"""The machines' name server, on the switch. It resolves the host's name, and forwards all others to the host's servers.

It queries from the host's network, so it reaches servers on the host's loopback (systemd-resolved, Docker) and in a
VPN.
"""

import asyncio
import contextlib
import ipaddress
import socket
from collections.abc import Sequence
from pathlib import Path

from kubette.machines import spec
from kubette.machines.gateway.egress import sockets
from kubette.machines.gateway.egress.packets import Address
from kubette.stdx import derived, ip_family, tasks
from kubette.stdx.ip_family import IPV4
from kubette.stdx.ready import readable

PORT = 53
RESOLV_CONF = Path("/etc/resolv.conf")
SERVERS_MAX = 3  # the same limit as in the C library
SERVER_TIMEOUT_S = 2.0  # After this the next server is asked too.
QUERY_TIMEOUT_S = 5.0  # as in CoreDNS
_FAILURE_CODES = (2, 4, 5)  # SERVFAIL, NOTIMP and REFUSED, after which the C library asks the next server
CLIENT_IDLE_S = 10.0
QUERIES_MAX = 1024  # The limit on concurrent queries. Further ones wait in the socket.
TTL_S = 30


def servers(resolv_conf: str) -> list[str]:
    """Return the addresses in the `nameserver` lines, or the host itself if there are none, as resolv.conf(5) says."""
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

    def __init__(self, host: sockets.Host, is_offline: bool, addresses: Sequence[str] = (spec.SWITCH_ADDRESS,)) -> None:
        self._addresses = addresses
        self._host = host
        self._is_offline = is_offline
        self._slots = asyncio.Semaphore(QUERIES_MAX)
        self._failed = derived.Set[str]()  # servers that are asked last

    async def serve(self) -> None:
        async with tasks.Scope() as scope:
            for address in self._addresses:
                scope.start(self._serve_at((address, PORT)))
            await scope.wait()

    async def _serve_at(self, address: Address) -> None:
        with (
            sockets.bound(socket.SOCK_STREAM, address) as listener,
            sockets.bound(socket.SOCK_DGRAM, address) as datagrams,
        ):
            async with tasks.Scope() as scope:
                scope.start(sockets.accept_each(listener, self._serve_connection))
                while True:
                    await readable(datagrams)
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
            own = query.reply(aa=0)
            is_host = query.q.qname == spec.HOST_NAME
            if not is_host:
                own.header.rcode = dnslib.RCODE.SERVFAIL
            for address in self._addresses if is_host else ():
                record_type = "A" if ip_family.of(address) == IPV4 else "AAAA"
                if dnslib.QTYPE[query.q.qtype] == record_type:
                    data = dnslib.RDMAP[record_type](address)
                    own.add_answer(dnslib.RR(query.q.qname, query.q.qtype, rdata=data, ttl=TTL_S))
            otherwise = bytes(own.pack())
        except Exception:  # dnslib raises many kinds of exception.
            return b""
        return otherwise if is_host or self._is_offline else await self._ask(wire, kind) or otherwise

    async def _ask(self, wire: bytes, kind: socket.SocketKind) -> bytes:
        """Ask the servers in turn. A silent one is asked again, and its late response still counts."""
        responses: asyncio.Queue[tuple[str, bytes]] = asyncio.Queue()

        async def attempt(server: str) -> None:
            responses.put_nowait((server, await self._exchange(wire, kind, server)))

        candidates = self._servers()
        failure = b""
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(QUERY_TIMEOUT_S), tasks.Scope() as attempts:
                while candidates:
                    asked = candidates.pop(0)
                    candidates.append(asked)
                    attempts.start(attempt(asked))
                    try:
                        server, response = await asyncio.wait_for(responses.get(), SERVER_TIMEOUT_S)
                    except TimeoutError:
                        self._failed.add(asked)
                        continue
                    if len(response) > 3 and response[3] & 0xF not in _FAILURE_CODES:
                        return response
                    failure = response or failure
                    candidates = [other for other in candidates if other != server]
        return failure

    async def _exchange(self, wire: bytes, kind: socket.SocketKind, server: str) -> bytes:
        """Return a server's response, or no bytes if it cannot be reached."""
        try:
            with await self._host.connect(kind, (server, PORT)) as sock:
                await _send(sock, wire)
                response = await _receive(sock)
        except (OSError, EOFError):
            self._failed.add(server)
            return b""
        self._failed.discard(server)
        return response

    def _servers(self) -> list[str]:
        """Return the host's servers, failed ones last. They are read each time, because a laptop changes networks."""
        try:
            found = servers(RESOLV_CONF.read_text(errors="replace"))
        except OSError:
            found = servers("")
        self._failed.intersection_update(found)
        return sorted(found, key=self._failed.__contains__)
