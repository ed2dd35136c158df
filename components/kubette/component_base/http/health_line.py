"""A persistent connection for health checks that repeat every second or two.

With a new connection for each check, TLS handshakes would be half of an idle cluster's work.
"""

import asyncio
import contextlib
import ssl
from collections.abc import Mapping

from kubette.component_base.http import http1

BODY_BYTES_MAX = 10 * 1024  # Upstream reads this much of a probe's response.
_HANDSHAKE_S_MAX = 10.0  # Go's default transport has this limit, however long the whole request may take.


class HealthLine:
    """A connection that carries one request at a time, and stays open unless a header says `Connection: close`."""

    def __init__(self) -> None:
        self._kept: tuple[tuple[str, int], http1.Asking] | None = None

    async def get(
        self, address: tuple[str, int], tls: ssl.SSLContext | None, target: str, headers: Mapping[str, str]
    ) -> tuple[http1.AnswerHead, bytes]:
        """Return the head and the beginning of the body.

        Raises OSError and ProtocolError, always those of a new connection; the caller sets the time limit.
        """
        if self._kept is not None and self._kept[0] == address:
            (_, server) = self._kept
            self._kept = None
            with contextlib.suppress(OSError, http1.ProtocolError):  # The server may have restarted since.
                return await self._ask(address, server, target, headers)
        self.close()
        handshake_s = _HANDSHAKE_S_MAX if tls else None
        streams = await asyncio.open_connection(*address, ssl=tls, ssl_handshake_timeout=handshake_s)
        return await self._ask(address, http1.Asking(*streams), target, headers)

    async def _ask(
        self, address: tuple[str, int], server: http1.Asking, target: str, headers: Mapping[str, str]
    ) -> tuple[http1.AnswerHead, bytes]:
        try:
            if server.writer.is_closing():
                raise http1.ProtocolError("EOF")
            server.begin("GET", target, headers.items())
            head = await server.answer()
            body = await server.read_beginning(BODY_BYTES_MAX)
        except BaseException:
            server.writer.transport.abort()  # An unresponsive server would not complete a TLS shutdown either.
            raise
        if server.may_ask_again():
            self._kept = address, server
        else:
            server.writer.close()
        return head, body

    def close(self) -> None:
        if self._kept is not None:
            self._kept[1].writer.close()
            self._kept = None
