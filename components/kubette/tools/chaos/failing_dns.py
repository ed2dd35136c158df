"""A DNS server that responds to every query with SERVFAIL, over UDP and TCP."""

import contextlib
import errno
import selectors
import socket
import threading
from collections.abc import Callable, Sequence

from dnslib import RCODE, DNSError, DNSRecord

from kubette.stdx import ip_family
from kubette.stdx.ip_family import Family

SERVFAIL = RCODE.SERVFAIL
_LOOK_S = 0.1
_BINDS_MAX = 20
_CONNECTIONS_MAX = 256  # The oldest is closed to make room.
_MESSAGE_BYTES_MAX = 1 << 16


def failure_of(query: bytes) -> bytes:
    """Return the response SERVFAIL to a query. Raises DNSError."""
    response = DNSRecord.parse(query).reply(aa=0)
    response.header.rcode = SERVFAIL
    return bytes(response.pack())


def _bind(address: str) -> tuple[socket.socket, socket.socket]:
    """Return a TCP listener and a UDP socket that have the same port."""
    family = ip_family.of(address).number
    for _ in range(_BINDS_MAX):
        with contextlib.ExitStack() as stack:
            listener = stack.enter_context(socket.create_server((address, 0), family=family))
            datagrams = stack.enter_context(socket.socket(family, socket.SOCK_DGRAM))
            try:
                datagrams.bind((address, listener.getsockname()[1]))
            except OSError as error:
                if error.errno != errno.EADDRINUSE:
                    raise
                continue
            stack.pop_all()
            return listener, datagrams
    raise OSError(errno.EADDRINUSE, f"cannot find a free port on {address}")


class FailingServer:
    """Serves in a thread, on these addresses of the present network namespace. `endpoints` has its ports."""

    def __init__(self, addresses: Sequence[str]) -> None:
        self._closed = threading.Event()
        self._selector = selectors.DefaultSelector()
        self._received: dict[socket.socket, bytes] = {}  # What each connection has sent of its next query.
        self.endpoints: dict[Family, tuple[str, int]] = {}
        for address in addresses:
            listener, datagrams = _bind(address)
            self._watch(listener, self._accept)
            self._watch(datagrams, self._respond_to_datagram)
            self.endpoints[ip_family.of(address)] = (address, listener.getsockname()[1])
        self._thread = threading.Thread(target=self._serve, daemon=True)
        self._thread.start()

    def close(self) -> None:
        self._closed.set()
        self._thread.join()

    def _watch(self, watched: socket.socket, on_readable: Callable[[socket.socket], None]) -> None:
        watched.setblocking(False)
        self._selector.register(watched, selectors.EVENT_READ, (watched, on_readable))

    def _serve(self) -> None:
        while not self._closed.is_set():
            for key, _ in self._selector.select(_LOOK_S):
                readable, on_readable = key.data
                try:
                    on_readable(readable)
                except (OSError, DNSError):  # The packet is not a query, or its sender is gone.
                    self._hang_up(readable)
        for key in list(self._selector.get_map().values()):
            key.data[0].close()
        self._selector.close()

    def _respond_to_datagram(self, datagrams: socket.socket) -> None:
        query, sender = datagrams.recvfrom(_MESSAGE_BYTES_MAX)
        datagrams.sendto(failure_of(query), sender)

    def _accept(self, listener: socket.socket) -> None:
        connection, _ = listener.accept()
        if len(self._received) >= _CONNECTIONS_MAX:
            self._hang_up(next(iter(self._received)))
        self._received[connection] = b""
        self._watch(connection, self._respond_on_connection)

    def _respond_on_connection(self, connection: socket.socket) -> None:
        """Respond over TCP, where each message is prefixed with its length in two bytes (RFC 1035 §4.2.2)."""
        more = connection.recv(_MESSAGE_BYTES_MAX)
        if not more:
            self._hang_up(connection)
            return
        received = self._received[connection] + more
        while len(received) >= (end := 2 + int.from_bytes(received[:2])):
            response = failure_of(received[2:end])
            connection.sendall(len(response).to_bytes(2) + response, socket.MSG_NOSIGNAL)
            received = received[end:]
        self._received[connection] = received

    def _hang_up(self, connection: socket.socket) -> None:
        if self._received.pop(connection, None) is not None:
            self._selector.unregister(connection)
            connection.close()
