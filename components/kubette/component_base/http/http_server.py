"""Serves an aiohttp application, with or without TLS, and limits the size of headers and the idle time."""

import asyncio
import contextlib
import logging
import socket
import ssl
import traceback
from collections.abc import AsyncIterator, Iterator
from typing import Any

from aiohttp import web, web_protocol
from aiohttp.http import HttpProcessingError

from kubette.component_base.cli import addresses
from kubette.component_base.crypto import tls_port
from kubette.component_base.run import StartupError
from kubette.stdx import go_addresses, own_addresses, system_errors

KEEPALIVE_S = 90.0  # the idle timeout of upstream's servers
DISCARD_S = 10.0  # How long the rest of a request is read and dropped, so that its client gets an early response.

_CLIENTS_DOING = (HttpProcessingError, ConnectionResetError, BrokenPipeError)

Tls = ssl.SSLContext | tls_port.CurrentContext | None


class ListenError(StartupError):
    """A port cannot be opened. `cause` is what Go's net package says."""

    def __init__(self, host: str, port: int, error: OSError | ValueError) -> None:
        address = f"[{host}]:{port}" if ":" in host else f"{host}:{port}"
        if isinstance(error, OSError):
            self.cause = f"listen tcp {address}: bind: {system_errors.by_number(error)}"
        else:
            self.cause = f"listen tcp: {error}"
        super().__init__(f"failed to create listener: failed to listen on {address}: {self.cause}")


class _Complaints(logging.Logger):
    """Filters aiohttp's log messages about misbehaving clients.

    aiohttp logs a malformed request with a traceback and the offending line, which may hold a token. It does the same
    for a client that hangs up while its handler reads or writes. Go's servers say nothing of either.
    """

    def handle(self, record: logging.LogRecord) -> None:
        error = record.exc_info[1] if record.exc_info else None
        if not isinstance(error, _CLIENTS_DOING) and not _is_race_of_shutdown(error):
            super().handle(record)


def _is_race_of_shutdown(error: BaseException | None) -> bool:
    """Detect the error that aiohttp raises when a request ends just as a shutdown stops waiting for it."""
    if not isinstance(error, asyncio.InvalidStateError):
        return False
    frames = traceback.extract_tb(error.__traceback__)
    return bool(frames) and frames[-1].filename == web_protocol.__file__


LOGGER = _Complaints("aiohttp.server", logging.WARNING)
OPTIONS: dict[str, Any] = {
    "access_log": None,
    "auto_decompress": False,  # As in Go. A few bytes of gzip can expand enormously.
    "keepalive_timeout": KEEPALIVE_S,  # This also limits the time for a request's head that arrives slowly.
    "lingering_time": DISCARD_S,
    "logger": LOGGER,
    "max_field_size": 1 << 16,
    "max_line_size": 1 << 16,
}


def split_host_port(address: str) -> tuple[str, int]:
    """Split `127.0.0.1:80`, `[::1]:80` or `:http`. An empty port means any. Raises StartupError in Go's words."""
    try:
        host, port = go_addresses.split_host_port(address)
        return host, int(port) if addresses.is_port(port, lowest=0) else _named_port(port)
    except ValueError as error:
        raise StartupError(str(error)) from None
    except OSError:
        raise StartupError(f"address {address}: invalid port") from None


def _named_port(name: str) -> int:
    return socket.getservbyname(name) if name else 0


@contextlib.contextmanager
def reserved(host: str, port: int, closed_s: float) -> Iterator[None]:
    """Bind a port while the block runs. After `closed_s`, clients connect and get no response. Raises ListenError."""
    with socket.socket(socket.AF_INET6 if ":" in host else socket.AF_INET) as holder:
        holder.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        try:
            holder.bind((host, port))
        except OSError as error:
            raise ListenError(host, port, error) from error

        def listen() -> None:
            with contextlib.suppress(OSError):  # The real listener will meet the same error, and report it.
                holder.listen(tls_port.BACKLOG)

        timer = asyncio.get_running_loop().call_later(closed_s, listen)
        try:
            yield
        finally:
            timer.cancel()


def serving(
    app: web.Application, host: str, port: int, tls: Tls = None, grace_s: float = 1.0
) -> contextlib.AbstractAsyncContextManager[int]:
    """Serve `app` while the block runs; yields the port that is bound.

    Open requests then get `grace_s` to finish. A port in use is a StartupError in Go's words.
    """
    return running(web.AppRunner(app, handler_cancellation=True, shutdown_timeout=grace_s, **OPTIONS), host, port, tls)


@contextlib.asynccontextmanager
async def running(runner: web.AppRunner | web.ServerRunner, host: str, port: int, tls: Tls) -> AsyncIterator[int]:
    """Do the same as `serving` for a server that routes its requests itself."""
    try:
        go_addresses.check_host(host)
    except ValueError as error:
        raise ListenError(host, port, error) from None
    async with contextlib.AsyncExitStack() as stack:
        await runner.setup()
        stack.push_async_callback(runner.cleanup)
        assert runner.server is not None, "a runner that is set up has a server"
        try:
            if tls is None:
                bound = port
                for address in own_addresses.listen_hosts(host) if host else [None]:
                    await web.TCPSite(runner, address, bound, backlog=tls_port.BACKLOG).start()
                    bound = int(runner.addresses[0][1])
            else:
                current = (lambda: tls) if isinstance(tls, ssl.SSLContext) else tls
                bound = await stack.enter_async_context(tls_port.listening(runner.server, host, port, current))
        except OSError as error:
            raise ListenError(host, port, error) from error
        yield bound
