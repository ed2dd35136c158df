"""Pure: linearizable reads without a log entry (dissertation §6.4).

The leader notes its commit index, proves by a round of heartbeats that it still leads, and then releases the read. A
lease would save the round, but trusts clocks: it is not offered.

The leader numbers the rounds itself, and a heartbeat carries that number as its context. A reader's own context would
not do, because readers repeat their requests. A late response to the first round would then confirm the second one, and
with it every read that has arrived in between.
"""

import itertools
from dataclasses import dataclass, field

from kubette.raft.messages import Message

MAX_PENDING = 4096  # further reads are dropped and time out at their callers


@dataclass(slots=True)
class Pending:
    """One read waiting for a quorum to confirm the leader."""

    request: Message
    index: int
    acks: dict[int, bool] = field(default_factory=dict)


class ReadOnly:
    """The reads of one term in order of arrival, by the context of their heartbeats."""

    def __init__(self) -> None:
        self._pending: dict[bytes, Pending] = {}
        self._request_contexts: set[bytes] = set()
        self._rounds = itertools.count(1)

    def __len__(self) -> int:
        return len(self._pending)

    def add_request(self, index: int, request: Message) -> bool:
        """Note a read at commit index `index`; False when the context is already waiting or too many are."""
        if request.context in self._request_contexts or len(self._pending) >= MAX_PENDING:
            return False
        self._request_contexts.add(request.context)
        self._pending[b"%d" % next(self._rounds)] = Pending(request, index)
        return True

    def recv_ack(self, node: int, context: bytes) -> dict[int, bool]:
        """Record that a member acknowledged the heartbeat with `context`, and return all members that have."""
        pending = self._pending.get(context)
        if pending is None:
            return {}
        pending.acks[node] = True
        return pending.acks

    def advance(self, context: bytes) -> list[Pending]:
        """Remove and return the read whose heartbeats had `context`, together with every earlier read."""
        if context not in self._pending:
            return []
        released = []
        for key in list(self._pending):
            pending = self._pending.pop(key)
            self._request_contexts.remove(pending.request.context)
            released.append(pending)
            if key == context:
                break
        return released

    def last_context(self) -> bytes:
        """Return the context of the newest round. One heartbeat with it confirms all pending reads."""
        return next(reversed(self._pending)) if self._pending else b""
