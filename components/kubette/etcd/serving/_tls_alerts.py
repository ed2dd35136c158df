"""Tells the other end why a TLS handshake has failed, so that it can log `remote error: tls: …` as with Go.

OpenSSL writes an alert, but the event loop closes the connection without sending it. The loop gives a TLS object no
way to its socket either, so whoever starts a handshake names the socket with `sent_to`.
"""

import contextlib
import os
import ssl
from collections.abc import Callable, Iterator
from contextvars import ContextVar
from typing import Any

from kubette.component_base.crypto import tls
from kubette.kernel import openssl_library

_socket_fd: ContextVar[Callable[[], int | None]] = ContextVar("socket_fd", default=lambda: None)


def not_allowed() -> ssl.SSLError:
    """Return the error for a valid certificate that has none of the allowed names."""
    return ssl.SSLError(ssl.SSL_ERROR_SSL, "client certificate authentication failed")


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
        except ssl.SSLError as error:
            if self.fd is not None:
                with contextlib.suppress(OSError):  # The other end may be gone already.
                    os.write(self.fd, self.outgoing.read())
            if isinstance(error, ssl.SSLCertVerificationError) and error.verify_code == openssl_library.CERT_REJECTED:
                raise not_allowed() from None
            raise


class Context(tls.Context):
    """A context whose connections send their alerts."""

    sslobject_class = Connection

    def refuse_unless(self, allows: Callable[[bytes], bool]) -> None:
        """Judge the other end's certificate (DER) during the handshake. Call this before the first connection.

        It only adds the alert. A resumed session and the TLS fallback skip it, so check after the handshake too.
        """
        if self._callback is not None:
            self._callback = openssl_library.on_verify_error(self, self._tolerance(), allows)

    def wrap_bio(self, incoming: ssl.MemoryBIO, outgoing: ssl.MemoryBIO, *args: Any, **kwargs: Any) -> ssl.SSLObject:
        connection = super().wrap_bio(incoming, outgoing, *args, **kwargs)
        assert isinstance(connection, Connection), connection
        connection.fd = _socket_fd.get()()
        connection.outgoing = outgoing
        return connection
