"""Serves an aiohttp application, with or without TLS, and limits the size of headers and the idle time."""

import contextlib
import logging
import os
import ssl
from collections.abc import AsyncIterator
from typing import Any

from aiohttp import web
from aiohttp.http import HttpProcessingError

from kubette.component_base.crypto import tls_port
from kubette.component_base.run import StartupError
from kubette.stdx import ip_family, own_addresses

KEEPALIVE_S = 90.0  # the idle timeout of upstream's servers

_CLIENTS_DOING = (HttpProcessingError, ConnectionResetError, BrokenPipeError)

Tls = ssl.SSLContext | tls_port.CurrentContext | None


class _Complaints(logging.Logger):
    """aiohttp logs a malformed request with a traceback and the offending line, which may hold a token.

    It does the same for a client that hangs up while its handler reads or writes. Go's servers say nothing of either.
    """

    def handle(self, record: logging.LogRecord) -> None:
        if not (record.exc_info and isinstance(record.exc_info[1], _CLIENTS_DOING)):
            super().handle(record)


LOGGER = _Complaints("aiohttp.server", logging.WARNING)
OPTIONS: dict[str, Any] = {
    "access_log": None,
    "auto_decompress": False,  # as in Go: a few bytes of gzip may be a great many
    "keepalive_timeout": KEEPALIVE_S,  # also for a request's head, however it trickles in
    "logger": LOGGER,
    "max_field_size": 1 << 16,
    "max_line_size": 1 << 16,
}


def split_host_port(address: str) -> tuple[str, int]:
    """Split `127.0.0.1:80`, `[::1]:80` or `:80`. Raises StartupError in Go's words."""
    host, colon, port = address.rpartition(":")
    if not colon or not port.isdigit() or int(port) > 65535:
        raise StartupError(
            f"address {address}: missing port in address" if not colon else f"address {address}: invalid port"
        )
    return host.strip("[]"), int(port)


def serving(app: web.Application, host: str, port: int, tls: Tls = None) -> contextlib.AbstractAsyncContextManager[int]:
    """Serve `app` while the block runs; yields the port that is bound.

    A port in use is a StartupError in Go's words.
    """
    return running(web.AppRunner(app, handler_cancellation=True, shutdown_timeout=1.0, **OPTIONS), host, port, tls)


@contextlib.asynccontextmanager
async def running(runner: web.AppRunner | web.ServerRunner, host: str, port: int, tls: Tls) -> AsyncIterator[int]:
    """Do the same as `serving` for a server that routes its requests itself."""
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
            reason = (os.strerror(error.errno) if error.errno and error.errno > 0 else str(error)).lower()
            raise StartupError(
                f"failed to create listener: failed to listen on {ip_family.host_port(host, port)}: listen tcp "
                f"{ip_family.host_port(host, port)}: bind: {reason}"
            ) from error
        yield bound
