"""A client's TLS context that resumes its latest session, which costs less than half of a full handshake.

A Go client sends all its requests through one HTTP/2 connection. Ours opens a connection for each watch, and most of
them within the same second. A resumed connection relies on an earlier handshake, just as an HTTP/2 stream does.
"""

import math
import ssl
import weakref
from typing import Any

from kubette.component_base.crypto import tls
from kubette.stdx.clock import SYSTEM_CLOCK
from kubette.stdx.clock_setting import UNSET

# After this time, a new connection sees a certificate that was replaced or has expired.
SESSION_LIFE_S = 5.0


class Context(tls.Context):
    """A context for the connections to one server."""

    def __init__(self, protocol: int) -> None:
        super().__init__(protocol)
        # Connections with a full handshake, and when it began. Their tickets arrive with their first responses.
        self._candidates: weakref.WeakKeyDictionary[ssl.SSLObject, float] = weakref.WeakKeyDictionary()
        self._session: ssl.SSLSession | None = None
        self._session_at = -math.inf

    def wrap_bio(self, *args: Any, **kwargs: Any) -> ssl.SSLObject:
        now = SYSTEM_CLOCK.monotonic()
        if now - self._session_at > SESSION_LIFE_S:
            self._find_session(now)
        # After a step of the clock, a server may have a new certificate, and a session would show the old one.
        if self._session is not None and SYSTEM_CLOCK.setting is UNSET:
            return super().wrap_bio(*args, **{**kwargs, "session": self._session})
        connection = super().wrap_bio(*args, **kwargs)
        self._candidates[connection] = now
        return connection

    def _find_session(self, now: float) -> None:
        self._session = None
        for connection, began_at in list(self._candidates.items()):
            if now - began_at > SESSION_LIFE_S:
                del self._candidates[connection]
            elif connection.version() and (session := connection.session) and session.has_ticket:
                self._session = session
                self._session_at = began_at
                return
