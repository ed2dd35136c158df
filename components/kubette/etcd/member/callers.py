"""Authenticates and authorizes the current call's token or certificate against the replicated users and roles."""

import asyncio
from collections.abc import Callable
from contextvars import ContextVar
from dataclasses import dataclass

from kubette.etcd.member.jwt_tokens import JwtTokens
from kubette.etcd.state.apply import State
from kubette.etcd.state.auth import READ, Caller
from kubette.etcd_api import errors
from kubette.stdx.clock import Clock


@dataclass(frozen=True, slots=True)
class Credentials:
    """The token and the certificate's common name that a call presented."""

    token: str = ""
    common_name: str = ""  # from the client's certificate, if certificates are required


class Callers:
    """Knows who makes the current call, and what that caller may do.

    `linearizable` is done when this member has applied all that was acknowledged before.
    """

    def __init__(self, state: State, clock: Clock, linearizable: Callable[[], "asyncio.Future[None]"]) -> None:
        self._state = state
        self._clock = clock
        self._linearizable = linearizable
        self.jwt: JwtTokens | None = None
        self._credentials: ContextVar[Credentials | None] = ContextVar("credentials", default=None)
        self._false_token = ""  # the last token that proved invalid

    def identify(self, credentials: Credentials) -> "asyncio.Future[None] | None":
        """Set the credentials for this call's task and the tasks that it starts. `Credentials()` is anonymous.

        Return a future that the call must await if the token may be so new that this member has not yet received or
        applied the entry that created it.
        """
        self._credentials.set(credentials)
        token = credentials.token.removeprefix("Bearer ")
        if (
            not token
            or not self._state.auth.enabled
            or self.jwt is not None
            or token == self._false_token
            or not self._may_be_new(token)
        ):
            return None
        caught_up = self._linearizable()
        caught_up.add_done_callback(lambda done: self._judge(token, done))
        return caught_up

    def _may_be_new(self, token: str) -> bool:
        # The tokens of etcd 3.5.4 and later carry the index of the previous entry.
        return self._state.auth.made_at(token) >= self._state.applied_index

    def _judge(self, token: str, caught_up: "asyncio.Future[None]") -> None:
        """Remember a token that is still unknown after catching up, so that the resumed call does not wait again. Such
        a token was never issued, or comes from an earlier cluster.
        """
        if not caught_up.cancelled() and caught_up.exception() is None and self._may_be_new(token):
            self._false_token = token

    def current(self) -> Caller | None:
        """Return the user who makes the current call, or None if the call is anonymous.

        Raises RpcError for an invalid or expired token.
        """
        credentials = self._credentials.get()
        auth = self._state.auth
        if credentials is None or not auth.enabled:
            return None
        if token := credentials.token.removeprefix("Bearer "):
            return self.jwt.caller_of(token) if self.jwt is not None else auth.caller_of(token, self._clock.monotonic())
        return Caller(credentials.common_name, auth.revision) if credentials.common_name else None

    def check_readable(self, key: bytes, range_end: bytes = b"") -> None:
        """Raise RpcError unless the current call may read the range."""
        if self._state.auth.enabled:
            self._state.auth.check(self.current(), key, range_end, READ)

    def check_authenticated(self) -> None:
        """Raise RpcError unless the current call names its user, whatever that user may do."""
        if self._state.auth.enabled and self.current() is None:
            raise errors.error(errors.USER_EMPTY)

    def check_admin(self) -> None:
        """Raise RpcError unless the current call is made with root's role."""
        if self._state.auth.enabled:
            self._state.auth.check_admin(self.current())
