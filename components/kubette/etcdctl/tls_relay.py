"""Carries the connections of a gRPC channel over our own TLS.

Python's gRPC library has its own TLS, whose rules for certificates are not Go's and cannot be replaced. So the channel
connects in plain text to a Unix socket of this process, and a thread passes its bytes on.
"""

import asyncio
import contextlib
import os
import signal
import socket
import ssl
import threading

from kubette.etcd.peers import peer_http
from kubette.etcd_api.endpoints import Endpoint
from kubette.etcdctl import dial_failure
from kubette.stdx import peers, transports
from kubette.stdx.tasks import Scope

_CHUNK_BYTES = 1 << 18


class Relay:
    """Listens at `target`, which is a name for gRPC, and connects each caller to the endpoint."""

    def __init__(self, endpoint: Endpoint, context: ssl.SSLContext, server_name: str, timeout_s: float) -> None:
        self._endpoint = endpoint
        self._server_name = server_name
        self._context = context
        context.set_alpn_protocols(["h2"])
        self._timeout_s = timeout_s
        self._listener = socket.socket(socket.AF_UNIX)
        self._listener.bind("")  # The kernel chooses an abstract name, so no directory has to be writable.
        self._listener.listen()
        self.target = f"unix-abstract:{self._listener.getsockname()[1:].decode()}"
        threading.Thread(target=self._accept, daemon=True).start()

    def close(self) -> None:
        """Stop listening. Each connection ends when the channel closes it."""
        with contextlib.suppress(OSError):
            self._listener.shutdown(socket.SHUT_RDWR)

    def _accept(self) -> None:
        # etcdctl lets SIGPIPE end it when its output is closed. A closed socket must not. New threads inherit this.
        signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGPIPE])
        with self._listener, contextlib.suppress(OSError):
            while True:
                caller, _ = self._listener.accept()
                # Anybody can connect to an abstract socket, and would then act with our certificate.
                if peers.credentials(caller).pid == os.getpid():
                    threading.Thread(target=self._serve, args=(caller,), daemon=True).start()
                else:
                    caller.close()

    def _serve(self, caller: socket.socket) -> None:
        # The channel sees that its connection has closed, and `dial_failure` finds out why. A RuntimeError means that
        # the process is ending.
        with caller, contextlib.suppress(OSError, ValueError, RuntimeError):
            asyncio.run(self._carry(caller))

    async def _carry(self, caller: socket.socket) -> None:
        caller.setblocking(False)
        url, host = dial_failure.destination(self._endpoint)
        from_server, to_server = await peer_http.dial(url, None, self._timeout_s)
        try:
            async with asyncio.timeout(self._timeout_s):
                await to_server.start_tls(self._context, server_hostname=self._server_name or host)
            async with Scope() as scope:
                scope.start(_to_server(caller, to_server))
                while chunk := await from_server.read(_CHUNK_BYTES):
                    await asyncio.get_running_loop().sock_sendall(caller, chunk)
        finally:
            to_server.transport.abort()


async def _to_server(caller: socket.socket, writer: asyncio.StreamWriter) -> None:
    # After a failure, the other direction still delivers what the server has said last.
    with contextlib.suppress(OSError):
        while chunk := await asyncio.get_running_loop().sock_recv(caller, _CHUNK_BYTES):
            transports.write(writer, chunk)
            await writer.drain()
    writer.close()
