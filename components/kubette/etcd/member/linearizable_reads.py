"""Makes reads linearizable. One round of heartbeats serves all reads that came before it (diss. §6.4, ReadIndex)."""

import asyncio
import contextvars
import functools
import heapq
from collections.abc import Callable, Sequence
from typing import Any, TypeVar

from kubette.component_base import logs
from kubette.component_base.cli.flags import format_duration
from kubette.etcd.member import futures
from kubette.etcd.member.measures import Measures
from kubette.etcd.state.apply import State
from kubette.etcd_api import errors
from kubette.raft.messages import ReadState
from kubette.stdx.clock import Clock

log = logs.logger(__name__)
RETRY_S = 0.5

_Result = TypeVar("_Result")
# The arrival time, the reader's future, the function that reads, and the context that holds the reader's credentials.
_Read = tuple[float, "asyncio.Future[Any]", Callable[[], object], contextvars.Context]


class LinearizableReads:
    """Holds reads until this member has applied all that was committed before them.

    `ask` passes a context to Raft, which responds through `indexed`. A read waits for at most `timeout_s`.
    """

    def __init__(
        self,
        state: State,
        clock: Clock,
        measures: Measures,
        timeout_s: float,
        new_id: Callable[[], int],
        ask: Callable[[bytes], None],
    ) -> None:
        self._state = state
        self._clock = clock
        self._measures = measures
        self._timeout_s = timeout_s
        self._new_id = new_id
        self._ask = ask
        self.failed = 0
        self._applied_term = 0
        self._queue: list[_Read] = []
        self._flight: tuple[bytes, float, list[_Read]] | None = None  # (context, time of the request, waiting reads)
        self._indexed: list[tuple[int, int, list[_Read]]] = []  # a heap, by index

    @functools.cached_property
    def _loop(self) -> asyncio.AbstractEventLoop:
        return asyncio.get_running_loop()  # On Python 3.11, each call makes a system call.

    def wait(self) -> "asyncio.Future[None]":
        """Return a future that completes once a read would see everything acknowledged before this call."""
        return self.run(lambda: None)

    def run(self, read: Callable[[], _Result]) -> "asyncio.Future[_Result]":
        """Call `read` at the moment for which `wait` waits, unless the future is cancelled by then.

        The future gets the result or the error. A task that waits and then reads would cost more than a small read.
        """
        future: asyncio.Future[_Result] = self._loop.create_future()
        self._queue.append((self._clock.monotonic(), future, read, contextvars.copy_context()))
        if self._flight is None:
            self._begin_soon()
        return future

    def _begin_soon(self) -> None:
        self._loop.call_soon(self._begin)
        self._flight = (b"", self._clock.monotonic(), [])

    def _begin(self) -> None:
        reads = [read for read in self._queue if not read[1].done()]
        self._queue = []
        if not reads:
            self._flight = None
            return
        context = self._new_id().to_bytes(8, "big")
        self._flight = (context, self._clock.monotonic(), reads)
        self._ask(context)

    def retry(self, has_leader: bool) -> None:
        """Resend a read index request, which may be lost, and fail overdue reads. Call this about once per tick."""
        if self._flight is None:
            return
        context, asked, reads = self._flight
        now = self._clock.monotonic()
        if not context or now - asked <= RETRY_S:
            return
        self._measures.counts["slow_read_indexes"] += 1
        waiting = reads + self._queue
        overdue = [future for came, future, *_ in waiting if now - came > self._timeout_s and not future.done()]
        for future in overdue:
            futures.fail(future, errors.error(errors.TIMEOUT if has_leader else errors.NO_LEADER))
        if overdue:
            self.failed += 1
            timeout = format_duration(self._timeout_s)
            log.warning(
                "timed out waiting for read index response (local node might have slow network)", timeout=timeout
            )
        if all(future.done() for _, future, *_ in reads):
            self._begin()
            return
        log.warning(
            "waiting for ReadIndex response took too long, retrying",
            sent_request_id=int.from_bytes(context, "big"),
            retry_timeout=format_duration(RETRY_S),
        )
        # Reuse the context, because between distant members the first response may still be on its way.
        self._flight = (context, now, reads)
        self._ask(context)

    def indexed(self, states: Sequence[ReadState]) -> None:
        """Record the index at which Raft allows the reads to be served."""
        for state in states:
            flight = self._flight
            if flight is None or flight[0] != state.context:
                continue
            if self._state.applied_index >= state.index:
                _resolve(flight[2])
            else:
                heapq.heappush(self._indexed, (state.index, self._new_id(), flight[2]))
            if self._queue:
                self._begin_soon()
            else:
                self._flight = None

    def applied(self) -> None:
        """Release the reads whose index has now been applied."""
        while self._indexed and self._indexed[0][0] <= self._state.applied_index:
            _resolve(heapq.heappop(self._indexed)[2])
        if self._state.applied_term != self._applied_term:
            self._applied_term = self._state.applied_term
            self._loop.call_soon(self._resend)  # The caller is still carrying out Raft's output.

    def _resend(self) -> None:
        """Ask a new leader at once, as upstream does. A request from before its election has been dropped."""
        if self._flight is None or not self._flight[0]:
            return
        context, _, reads = self._flight
        log.info("first commit in current term: resending ReadIndex request")
        self._flight = (context, self._clock.monotonic(), reads)
        self._ask(context)


def _resolve(reads: Sequence[_Read]) -> None:
    for _, future, read, context in reads:
        if future.done():
            continue
        try:
            future.set_result(context.run(read))
        except Exception as error:
            futures.fail(future, error)
