"""Tells the other end why a TLS handshake has failed, so that it can log `remote error: tls: …` as with Go.

OpenSSL writes an alert, but the event loop closes the connection without sending it. The loop gives a TLS object no
way to its socket either, so whoever starts a handshake names the socket with `sent_to`.
"""

import contextlib
import os
import ssl
from collections.abc import Callable, Iterator, Sequence
from contextvars import ContextVar
from typing import Any

from kubette.component_base.crypto import tls, tls_words
from kubette.component_base.crypto.go_x509.certificates import Certificate
from kubette.component_base.crypto.tls_peers import Peer

_socket_fd: ContextVar[Callable[[], int | None]] = ContextVar("socket_fd", default=lambda: None)


@contextlib.contextmanager
def sent_to(fd: Callable[[], int]) -> Iterator[None]:
    """Name the socket of the handshake that the block starts.

    The transport must be created inside the block too, because uvloop runs a handshake in its transport's context.
    """
    token = _socket_fd.set(fd)
    try:
        yield
    finally:
        _socket_fd.reset(token)


class Connection(tls.Connection):
    """A connection that sends the alert of a failed handshake."""

    fd: int | None = None
    outgoing: ssl.MemoryBIO

    def do_handshake(self) -> None:
        try:
            super().do_handshake()
        except (ssl.SSLWantReadError, ssl.SSLWantWriteError):
            raise
        except ssl.SSLError:
            if self.fd is not None:
                with contextlib.suppress(OSError):  # The other end may be gone already.
                    os.write(self.fd, self.outgoing.read())
            raise


class Context(tls.Context):
    """A context whose connections send their alerts. It refuses a trusted certificate that `allows` does not."""

    sslobject_class = Connection
    allows: Callable[[Certificate], bool] | None = None

    def judge(self, encoded: Sequence[bytes], is_client: bool, host: str) -> Peer:
        peer = super().judge(encoded, is_client, host)
        # As upstream, the name in a certificate that nobody has verified counts for nothing.
        if self.allows and not (self.verify_mode != ssl.CERT_NONE and self.allows(peer.certificate)):
            raise tls_words.Refused("client certificate authentication failed")
        return peer

    def wrap_bio(self, incoming: ssl.MemoryBIO, outgoing: ssl.MemoryBIO, *args: Any, **kwargs: Any) -> ssl.SSLObject:
        connection = super().wrap_bio(incoming, outgoing, *args, **kwargs)
        assert isinstance(connection, Connection), connection
        connection.fd = _socket_fd.get()()
        connection.outgoing = outgoing
        return connection
