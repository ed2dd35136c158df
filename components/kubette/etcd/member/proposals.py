"""Tracks the requests that are passing through the Raft log, with their waiters, timeouts and limits."""

import asyncio
import functools
import random
from collections import deque
from collections.abc import Callable, Sequence

from google.protobuf.message import Message

from kubette.component_base import logs
from kubette.etcd.field_heads import field_head
from kubette.etcd.member import futures
from kubette.etcd.member.callers import Callers
from kubette.etcd.member.limits import Limits
from kubette.etcd.member.raft_loop import RaftLoop
from kubette.etcd.state.apply import NOSPACE, State
from kubette.etcd.state.auth import NEVER_OLD, ROOT, Caller
from kubette.etcd.wire import bytes_field, int_field, varint
from kubette.etcd_api import errors
from kubette.etcd_api.errors import RpcError
from kubette.etcd_api.rpc_pb2 import AlarmRequest
from kubette.raft.messages import EntryType, ProposalDropped
from kubette.stdx import polling
from kubette.stdx.clock import Clock

log = logs.logger(__name__)

# Requests are refused while more entries than this wait to be applied (upstream's maxGapBetweenApplyAndCommitIndex).
MAX_GAP = 5000
# The limit on requests that wait to be proposed, because there is no leader or the disk is slow.
MAX_QUEUED_BYTES = 64 << 20
_HEADER = 100  # the field of InternalRaftRequest
_ID_TAG = varint(1 << 3)


class Proposals:
    """Tracks the proposals that this member has made. `raft` must be set before the first one."""

    raft: RaftLoop

    def __init__(
        self,
        member_id: int,
        state: State,
        limits: Limits,
        clock: Clock,
        callers: Callers,
        has_leader: Callable[[], bool],
        rng: random.Random | None,
    ) -> None:
        self._member_id = member_id
        self._state = state
        self._limits = limits
        self._clock = clock
        self._callers = callers
        self._has_leader = has_leader
        self._waiting: dict[int, tuple[asyncio.Future[bytes], float]] = {}  # with their deadlines
        self._proposed: deque[tuple[int, Sequence[int]]] = deque()  # (term of the leader they went to, request ids)
        self._request_id = (member_id & 0xFFFF) << 48 | (rng or random.SystemRandom()).getrandbits(40) << 8
        self.failed = 0

    @functools.cached_property
    def _loop(self) -> asyncio.AbstractEventLoop:
        return asyncio.get_running_loop()  # On Python 3.11, each call makes a system call.

    @property
    def pending(self) -> int:
        """Requests that wait for their response from the log."""
        return len(self._waiting)

    def propose(
        self, number: int, body: bytes, as_root: bool = False, as_leader_of: int = 0
    ) -> "asyncio.Future[bytes]":
        """Propose an encoded field `number` of InternalRaftRequest. The future gets the response. Raises RpcError.

        If `as_leader_of` names a term, the proposal is dropped once this member is no longer that term's leader.
        """
        if len(body) > self._limits.max_request_bytes:
            raise errors.error(errors.REQUEST_TOO_LARGE)
        if (
            self.raft.node.committed > self._state.applied_index + MAX_GAP
            or self.raft.queued > MAX_GAP
            or self.raft.queued_bytes > MAX_QUEUED_BYTES
        ):
            raise errors.error(errors.TOO_MANY_REQUESTS)
        request_id = self.next_id()
        header = _ID_TAG + varint(request_id)
        if self._state.auth.enabled:
            caller = Caller(ROOT, NEVER_OLD) if as_root else self._callers.current()
            if caller is not None:
                header += bytes_field(2, caller.name.encode()) + int_field(3, caller.revision)
        data = b"".join((field_head(number, len(body)), body, field_head(_HEADER, len(header)), header))
        future = self._expect(request_id)
        self.raft.propose(request_id, data, as_leader_of)
        return future

    def check_quota(self) -> None:
        """Refuse a request that would grow a full database, and raise the alarm (upstream's quota). Raises RpcError."""
        quota = self._limits.quota_bytes
        state = self._state
        if quota <= 0 or state.size <= quota:
            return
        if (NOSPACE, self._member_id) not in state.alarms:
            log.warning("message exceeded backend quota; raising alarm", quota_size_bytes=quota)
            alarm = AlarmRequest(action=AlarmRequest.ACTIVATE, memberID=self._member_id, alarm=NOSPACE)
            self.propose(10, alarm.SerializeToString(), as_root=True)
        raise errors.error(errors.NO_SPACE)

    def propose_message(self, number: int, kind: type[Message], body: bytes) -> "asyncio.Future[bytes]":
        """Propose an encoded request, or raise DecodeError, because an unreadable one must not enter the log."""
        kind.FromString(body)
        return self.propose(number, body)

    def next_id(self) -> int:
        self._request_id += 1
        return self._request_id

    def _expect(self, request_id: int) -> "asyncio.Future[bytes]":
        future: asyncio.Future[bytes] = self._loop.create_future()
        self._waiting[request_id] = (future, self._clock.monotonic() + self._limits.request_timeout_s)
        return future

    def answer(self, request_id: int, result: bytes | RpcError) -> bool:
        """Deliver a proposal's result, and return whether anybody was still waiting for it."""
        future, _ = self._waiting.pop(request_id, (None, 0.0))
        if future is None or future.done():
            return False
        if isinstance(result, RpcError):
            futures.fail(future, result)
        else:
            future.set_result(result)
        return True

    def is_waiting(self, request_id: int) -> bool:
        return request_id in self._waiting

    def proposed(self, request_ids: Sequence[int], term: int) -> None:
        self._proposed.append((term, request_ids))
        while self._proposed and self._waiting.keys().isdisjoint(self._proposed[0][1]):
            self._proposed.popleft()

    def fail_lost(self, term: int) -> None:
        """Fail the open proposals to earlier leaders, now that the first entry of `term` is applied.

        The error is not definite, because a deposed leader may pass them on. Upstream lets the client time out.
        """
        while self._proposed and self._proposed[0][0] < term:
            proposed_in, request_ids = self._proposed.popleft()
            if proposed_in == self.raft.handover.term:
                continue  # A leader that hands over passes them on, so they come after this entry.
            for request_id in request_ids:
                if request_id in self._waiting:
                    self.answer(request_id, errors.error(errors.LEADER_CHANGED))
                    self.failed += 1

    async def propose_conf_change(self, data: bytes, change_id: int) -> None:
        """Propose a configuration change and wait until it is in force. Raises RpcError."""
        # As upstream, this waits through an election. So without a quorum, the client's own timeout comes first.
        if not await polling.until(self._has_leader, self._limits.request_timeout_s):
            raise errors.error(errors.TIMEOUT)
        future = self._expect(change_id)
        try:
            self.raft.node.propose_conf_change(data, EntryType.CONF_CHANGE)
        except ProposalDropped:
            self._waiting.pop(change_id, None)
            raise errors.error(errors.NO_LEADER) from None
        self.raft.nudge()
        await future

    def expire(self) -> None:
        """Fail the proposals that have timed out. This is called about once per tick."""
        now = self._clock.monotonic()
        overdue = [request_id for request_id, (_, deadline) in self._waiting.items() if deadline <= now]
        cause = errors.TIMEOUT if self._has_leader() else errors.TIMEOUT_LEADER_FAIL
        for request_id in overdue:
            self.answer(request_id, errors.error(cause))
        self.failed += len(overdue)
