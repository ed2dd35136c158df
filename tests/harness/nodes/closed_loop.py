"""An event loop with a clock and a network of its own. A test runs in the same way however busy the computer is.

When nothing is ready, the clock jumps to the next timer. The work of threads is done at once, and the clock stands
still while a child process runs. TCP connections and gRPC channels reach only the servers that the test has put into
`listeners` and `services`.
"""

import asyncio
import contextlib
import errno
import selectors
import socket
import time
from urllib.parse import unquote

import grpc

TICK_S = 1e-6  # Each turn of the loop takes this long.


class _Selector(selectors.DefaultSelector):
    def __init__(self):
        super().__init__()
        self.elapsed_s = 0.0
        self.processes = []

    def select(self, timeout=None):
        if any(not process.is_closing() for process in self.processes):
            return super().select(0 if timeout == 0 else None)
        ready = super().select(0)
        assert ready or timeout is not None, "every task waits for something that will never happen"
        self.elapsed_s += TICK_S + (0 if ready else timeout)
        return ready


class ClosedLoop(asyncio.SelectorEventLoop):
    def __init__(self, monkeypatch):
        selector = _Selector()
        super().__init__(selector)
        self.listeners = {}  # protocol factories, by host and port
        self.services = {}  # objects whose methods are named like RPCs, by socket path or address
        self._peers = {}
        self._processes = selector.processes
        self._wall = int(time.time())
        monotonic = int(time.monotonic()) + 1
        monkeypatch.setattr(time, "monotonic", lambda: monotonic + selector.elapsed_s)
        monkeypatch.setattr(time, "time", lambda: self._wall + selector.elapsed_s)
        monkeypatch.setattr(time, "time_ns", lambda: self._wall * 10**9 + int(selector.elapsed_s * 1e9))
        monkeypatch.setattr(grpc.aio, "insecure_channel", lambda target, **_: _Channel(self.services, target))

    def skip(self, seconds):
        """Set the time of day forward. No timer becomes due by that."""
        self._wall += seconds

    def run_in_executor(self, executor, function, *args):
        async def run():
            return function(*args)

        return self.create_task(run())

    async def subprocess_exec(self, *args, **options):
        transport, protocol = await super().subprocess_exec(*args, **options)
        self._processes.append(transport)
        return transport, protocol

    async def sock_connect(self, sock, address):
        if sock.family == socket.AF_UNIX:
            await super().sock_connect(sock, address)
        else:
            self._peers[sock] = address[:2]

    async def create_connection(self, factory, host=None, port=None, *, sock=None, ssl=None, **more):
        if sock is not None:
            host, port = self._peers.pop(sock)
            sock.close()
        if (host, port) not in self.listeners:
            raise ConnectionRefusedError(errno.ECONNREFUSED, "Connection refused")
        near, far = socket.socketpair()
        await self.connect_accepted_socket(self.listeners[host, port], far)
        tls = {"server_hostname": host, "ssl_handshake_timeout": more.get("ssl_handshake_timeout")} if ssl else {}
        return await super().create_connection(factory, sock=near, ssl=ssl, **tls)


def rpc_error(code, details):
    return grpc.aio.AioRpcError(grpc.StatusCode[code], grpc.aio.Metadata(), grpc.aio.Metadata(), details)


class Context:
    async def abort(self, code, details):
        raise rpc_error(code.name, details)


class _Channel(contextlib.nullcontext):
    """A call raises the error that its service has under the method's name in `failures`, if there is one."""

    def __init__(self, services, target):
        super().__init__(self)
        self._services = services
        self._target = unquote(target.removeprefix("unix:"))

    async def close(self): ...

    def get_state(self):
        return grpc.ChannelConnectivity["READY" if self._target in self._services else "TRANSIENT_FAILURE"]

    def _method(self, path):
        name = path.rpartition("/")[2]
        if (service := self._services.get(self._target)) is None:
            raise rpc_error("UNAVAILABLE", "connection refused")
        if name in service.failures:
            raise rpc_error(*service.failures[name])
        if not hasattr(service, name):
            raise rpc_error("UNIMPLEMENTED", f"unknown method {name}")
        return getattr(service, name)

    def unary_unary(self, path, **_):
        async def call(request, **options):
            try:
                async with asyncio.timeout(options["timeout"]):
                    await asyncio.sleep(0)
                    return await self._method(path)(request, Context())
            except TimeoutError:
                raise rpc_error("DEADLINE_EXCEEDED", "Deadline Exceeded") from None

        return call

    def unary_stream(self, path, **_):
        return lambda request: self._method(path)(request, Context())
