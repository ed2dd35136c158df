"""Pure: what the recording clients need of a server, be it a member of etcd or an API server."""

from collections.abc import AsyncGenerator
from typing import Any, NamedTuple, Protocol

CALL_TIMEOUT_S = 5.0


class Version(NamedTuple):
    """A register's value as a client last saw it, and the revision that wrote it."""

    value: str | None = None
    revision: int = 0


class Answer(NamedTuple):
    """A server's response, with the `result` and `revision` of `history.Call`.

    `version` is the register's, if known.
    """

    result: Any
    revision: int
    version: Version | None = None


class Changes(NamedTuple):
    """Holds one message of a watch. The events have the same form as in `history.Shown`."""

    revision: int
    events: list[tuple[int, str, str | None, int, str | None]]


class NoAnswer(Exception):
    """No response came. `definite` says that the call surely had no effect."""

    def __init__(self, why: str, definite: bool = False) -> None:
        super().__init__(why)
        self.definite = definite


class Expired(Exception):
    """The server says that it no longer has the changes that a watch asks for."""


class Server(Protocol):
    """One server, with the recording's own keys. No call is ever retried, and every call may raise NoAnswer."""

    name: str

    async def prepare(self) -> None: ...

    async def get(self, key: str) -> Answer: ...

    async def put(self, key: str, value: str) -> Answer: ...

    async def cas(self, key: str, expected: Version, value: str) -> Answer: ...

    async def delete(self, key: str) -> Answer: ...

    async def list(self, may_be_old: bool) -> Answer: ...

    def watch(self, start: int) -> AsyncGenerator[Changes | None, None]:
        """Yield None when the watch is open, and then the changes from revision `start` on. Raises Expired."""
        ...

    async def clean(self) -> None: ...

    async def close(self) -> None: ...
