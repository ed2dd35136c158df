"""Watches and renewals go on when their stream breaks, as those of upstream's client do."""

from collections.abc import Callable, Iterator, Sequence
from types import SimpleNamespace
from typing import Any

import pytest

from kubette.etcd_api import kv_pb2
from kubette.etcd_api import rpc_pb2 as pb
from kubette.etcdctl import leases, watch, watches
from kubette.etcdctl.connection import Connection, RpcFailure, Settings, deadline_exceeded
from kubette.etcdctl.errors import CommandError, Exit

BROKEN = RpcFailure("Unavailable", "Socket closed")
REFUSED = pb.WatchResponse(watch_id=-1, created=True, canceled=True, cancel_reason="etcdserver: permission denied")
NO_LEADER = RpcFailure("Unavailable", "etcdserver: no leader")
LEASE = 7


class Clock:
    """Time that passes when somebody sleeps."""

    def __init__(self) -> None:
        self.now = 0.0

    def monotonic(self) -> float:
        return self.now

    def sleep(self, seconds: float) -> None:
        self.now += seconds


@pytest.fixture(autouse=True)
def clock(monkeypatch: pytest.MonkeyPatch) -> Clock:
    clock = Clock()
    monkeypatch.setattr(leases, "time", clock)
    monkeypatch.setattr(watches, "time", clock)
    return clock


class Scripted:
    """A connection on which each stream says what was written for it; an error ends it.

    It remembers what it was asked.
    """

    def __init__(self, *streams: Sequence[Any], is_reached: bool = True) -> None:
        self._streams = iter(streams)
        self.is_reached = is_reached
        self.asked: list[list[Any]] = []

    def stream(self, method: str, requests: Iterator[Any], response: Callable[..., Any], **more: Any) -> Iterator[Any]:
        answers = next(self._streams)
        self.asked.append([next(requests) for each in answers if getattr(each, "created", False)])
        for each in answers:
            if isinstance(each, CommandError):
                raise each
            yield each


def created(watch_id: int, revision: int) -> pb.WatchResponse:
    return pb.WatchResponse(header=pb.ResponseHeader(revision=revision), watch_id=watch_id, created=True)


def put(watch_id: int, revision: int) -> pb.WatchResponse:
    event = kv_pb2.Event(kv=kv_pb2.KeyValue(key=b"k", mod_revision=revision))
    return pb.WatchResponse(header=pb.ResponseHeader(revision=revision + 5), watch_id=watch_id, events=[event])


def begun_at(requests: list[pb.WatchRequest]) -> dict[bytes, int]:
    return {each.create_request.key: each.create_request.start_revision for each in requests}


def test_a_watch_goes_on_behind_what_it_was_told_last() -> None:
    stopping = RpcFailure("Unavailable", "etcdserver: server stopped")
    connection = Scripted(
        [created(0, 10), created(1, 10), put(1, 12), BROKEN],
        [stopping],
        [deadline_exceeded()],
        [created(1, 20), created(0, 20), put(0, 21)],
    )
    session = watches.Watches(connection)  # type: ignore[arg-type]
    for key, start in ((b"now", 0), (b"past", 3)):
        session.add(pb.WatchCreateRequest(key=key, start_revision=start))
    told = [(each.watch_id, each.events[0].kv.mod_revision) for each in session if each.events]
    assert [begun_at(each) for each in connection.asked] == [{b"now": 0, b"past": 3}, {}, {}, {b"now": 11, b"past": 13}]
    assert told == [(1, 12), (1, 21)]  # by the numbers of the watches, whatever ids the streams gave them


def test_progress_that_was_asked_for_is_told_to_every_watch_that_is_open() -> None:
    compacted = pb.WatchResponse(watch_id=2, canceled=True, compact_revision=5)
    progress = pb.WatchResponse(header=pb.ResponseHeader(revision=30), watch_id=-1)
    connection = Scripted([created(0, 10), REFUSED, created(1, 10), created(2, 10), compacted, progress])
    session = watches.Watches(connection)  # type: ignore[arg-type]
    for key in (b"a", b"b", b"c", b"d"):
        session.add(pb.WatchCreateRequest(key=key))
    told = [(each.watch_id, each.header.revision) for each in session if not each.created and not each.canceled]
    assert told == [(0, 30), (2, 30)]
    assert len(session) == 2


def test_one_watch_ends_when_it_is_canceled() -> None:
    assert list(watches.watch(Scripted([REFUSED, BROKEN]), pb.WatchCreateRequest(key=b"k"))) == [REFUSED]  # type: ignore[arg-type]


@pytest.mark.parametrize(
    ("ending", "is_reached"),
    [
        (NO_LEADER, True),
        (RpcFailure("Unauthenticated", "etcdserver: x"), True),
        (deadline_exceeded(), False),
    ],
)
def test_a_watch_ends_when_another_stream_would_not_help(ending: CommandError, is_reached: bool) -> None:
    told = watches.watch(Scripted([ending], is_reached=is_reached), pb.WatchCreateRequest(key=b"k"))  # type: ignore[arg-type]
    with pytest.raises(CommandError) as raised:
        next(told)
    assert raised.value is ending


def test_a_watch_that_can_go_nowhere_is_told_as_canceled(capsys: pytest.CaptureFixture[str]) -> None:
    shown: list[pb.WatchResponse] = []
    options = SimpleNamespace(interactive=False, prefix=False, rev=0, prev_kv=False)
    context = SimpleNamespace(
        options=options,
        args=["k"],
        invocation=SimpleNamespace(words=["k"]),
        connect=lambda: Scripted([created(0, 10), NO_LEADER]),
        show=lambda kind, message: shown.append(message),
    )
    with pytest.raises(CommandError, match="watch is canceled by the server") as raised:
        watch.WATCH.run(context)  # type: ignore[misc, arg-type]
    assert (raised.value.code, [each.canceled for each in shown]) == (Exit.INTERRUPTED, [True])
    assert capsys.readouterr().err == "watch was canceled (etcdserver: no leader)\n"


def alive(ttl_s: int) -> list[pb.LeaseKeepAliveResponse]:
    return [pb.LeaseKeepAliveResponse(ID=LEASE, TTL=ttl_s)]


def renewals(clock: Clock, *streams: Sequence[Any], ttl_s: float = 0.0) -> list[float]:
    """When the lease was renewed, until it was given up."""
    return [clock.now for _ in leases.keep_alive(Scripted(*streams), LEASE, ttl_s)]  # type: ignore[arg-type]


def test_a_lease_is_renewed_again_after_a_broken_stream(clock: Clock) -> None:
    assert renewals(clock, alive(9), [BROKEN], [BROKEN], alive(9), alive(0)) == [
        0,
        4,
    ]
    assert clock.now == 7


def test_a_lease_is_given_up_when_nobody_renewed_it_for_its_whole_time(clock: Clock) -> None:
    assert renewals(clock, *[[BROKEN]] * 100, ttl_s=10) == []
    assert clock.now == 10


def test_a_lease_of_which_nothing_is_known_must_be_renewed_at_once(clock: Clock) -> None:
    with pytest.raises(RpcFailure):
        renewals(clock, [BROKEN])


def test_a_call_without_a_token_is_repeated_after_a_change_of_the_users(monkeypatch: pytest.MonkeyPatch) -> None:
    failures = [RpcFailure("InvalidArgument", "etcdserver: revision of auth store is old")]

    def respond(*_: object) -> pb.PutResponse:
        if failures:
            raise failures.pop()
        return pb.PutResponse(header=pb.ResponseHeader(revision=7))

    connection = Connection(Settings(endpoints=("127.0.0.1:1",)))
    monkeypatch.setattr(connection, "_unary", respond)
    assert connection.call("KV/Put", pb.PutRequest(key=b"a"), pb.PutResponse).header.revision == 7
