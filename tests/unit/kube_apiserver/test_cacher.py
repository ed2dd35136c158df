"""The watch cache against a naive twin: whatever happens, list at a revision + the events after it = the list later."""

import tracemalloc
from typing import Any

import orjson
import pytest
from hypothesis import given
from hypothesis import strategies as st

from kubette.api.kinds import KindTable
from kubette.etcd_api import kv_pb2
from kubette.kube_apiserver.storage import record
from kubette.kube_apiserver.storage.cacher import CAPACITY_MAX, FRESH_S, Cacher, HistoryGone, LostPlace

KIND = KindTable(37).by_resource("", "v1", "configmaps")


class Clock:
    now = 0.0

    def monotonic(self) -> float:
        return self.now

    def wall(self) -> float:
        return self.now


class FakeFeed:
    revision = 0

    def subscribe(self, subscriber: Any) -> None: ...

    def unsubscribe(self, subscriber: Any) -> None: ...

    async def wait_for(self, revision: int, limit_s: float = 0) -> None: ...


def make(capacity: int = 100) -> tuple[Cacher, Clock]:
    clock = Clock()
    assert KIND is not None
    cacher = Cacher(KIND, "/registry", None, FakeFeed(), clock, capacity)  # type: ignore[arg-type]
    cacher.ready = True
    return cacher, clock


def event(key: str, revision: int, value: str | None) -> kv_pb2.Event:
    kv = kv_pb2.KeyValue(key=f"/registry/configmaps/{key}".encode(), mod_revision=revision)
    if value is None:
        return kv_pb2.Event(type=kv_pb2.Event.DELETE, kv=kv)
    namespace, name = key.split("/")
    body = {
        "kind": "ConfigMap",
        "apiVersion": "v1",
        "metadata": {"name": name, "namespace": namespace},
        "data": {"v": value},
    }
    kv.value = orjson.dumps(body)
    return kv_pb2.Event(type=kv_pb2.Event.PUT, kv=kv)


def state(cacher: Cacher) -> dict[str, Any]:
    return {key: found.object() for key, found in cacher.items.items()}


steps = st.lists(
    st.tuples(st.sampled_from(["a/x", "a/y", "b/x", "ab/x"]), st.one_of(st.none(), st.text(max_size=3))), max_size=40
)


@pytest.mark.slow
@given(steps=steps, begin=st.integers(0, 40))
@pytest.mark.more
def test_a_list_and_the_events_after_it_give_every_later_list(steps: list[tuple[str, str | None]], begin: int) -> None:
    cacher, _ = make()
    seen: dict[str, Any] = {}
    start, incarnation = 0, cacher.incarnation
    for index, (key, value) in enumerate(steps):
        if index == begin:
            seen, start = state(cacher), cacher.end
        cacher.apply(event(key, index + 1, value))
    if begin >= len(steps):
        seen, start = state(cacher), cacher.end
    for change in cacher.since(start, incarnation):
        if change.type == "DELETED":
            del seen[change.current.key]
        else:
            assert (change.type == "ADDED") == (change.current.key not in seen)
            seen[change.current.key] = change.current.object()
    assert seen == state(cacher)
    assert cacher.ordered == sorted(cacher.items)
    assert [key for key in cacher.ordered if key.startswith("a/")] == list(cacher.select("a"))


def test_a_revision_from_before_the_log_is_refused() -> None:
    cacher, clock = make(capacity=4)
    for revision in range(1, 20):
        clock.now += FRESH_S + 1  # old enough to forget
        cacher.apply(event("a/x", revision, str(revision)))
    assert cacher.position_after(1) is None
    assert cacher.position_after(cacher.floor) is not None
    with pytest.raises(LostPlace):
        cacher.since(0, cacher.incarnation)


def test_fresh_events_are_kept_beyond_the_capacity() -> None:
    cacher, _ = make(capacity=4)
    for revision in range(1, 200):
        cacher.apply(event("a/x", revision, str(revision)))
    assert cacher.position_after(0) == 0
    assert cacher.statistics()["capacity"] <= CAPACITY_MAX


def test_the_log_of_a_burst_is_dropped_once_it_is_old() -> None:
    cacher, clock = make(capacity=10)
    for revision in range(1, 1001):
        cacher.apply(event("a/x", revision, "burst"))
    clock.now += FRESH_S - 1
    for revision in range(1001, 1004):
        cacher.apply(event("a/x", revision, "later"))
    assert cacher.position_after(0) == 0
    clock.now += 2
    cacher.apply(event("a/x", 1004, "last"))
    assert cacher.statistics()["log"] <= 20
    assert len(cacher.since(cacher.position_after(1000), cacher.incarnation)) == 4


@pytest.mark.parametrize("value", ["changed", None])
def test_the_log_keeps_no_parsed_object_of_an_earlier_revision(value: str | None) -> None:
    cacher, _ = make()
    cacher.apply(event("a/x", 1, "first"))
    first = cacher.items["a/x"]
    parsed = first.shared()
    cacher.apply(event("a/x", 2, value))
    assert first.shared() == parsed
    assert first.shared() is not parsed


def test_an_encoding_that_is_kept_takes_little_more_memory_than_its_length() -> None:
    found = record.Record("a/x", 1, orjson.dumps({f"key-{number}": "value" for number in range(100)}))
    tracemalloc.start()
    try:
        size = len(found.view("v2", lambda stored: orjson.dumps(stored.object())))
        taken = sum(trace.size for trace in tracemalloc.take_snapshot().traces if trace.size >= size)
    finally:
        tracemalloc.stop()
    assert size <= taken < 2 * size
    assert found.view("v1", lambda stored: stored.data) is found.data


@pytest.mark.parametrize(("resource", "expected"), [("events", b"new"), ("configmaps", b"kept")])
def test_only_an_event_loses_its_encodings_when_it_leaves_the_log(resource: str, expected: bytes) -> None:
    cacher, clock = make(capacity=4)
    cacher.kind = KindTable(37).by_resource("", "v1", resource)
    cacher.apply(event("a/first", 1, "v"))
    cacher.items["a/first"].view("v1", lambda _: b"kept")
    for revision in range(2, 10):
        clock.now += FRESH_S + 1
        cacher.apply(event("a/x", revision, "v"))
    assert cacher.items["a/first"].view("v1", lambda _: b"new") == expected


def test_a_reset_takes_every_watcher_its_place() -> None:
    cacher, _ = make()
    incarnation = cacher.incarnation
    cacher.apply(event("a/x", 1, "v"))
    cacher.reset()
    with pytest.raises(HistoryGone):
        cacher.since(0, incarnation)


def written_by(change: kv_pb2.Event, cacher: Cacher) -> record.Record:
    kv = change.kv
    key = kv.key.decode().removeprefix(cacher.prefix)
    return record.Record(key, kv.mod_revision, record.with_revision(cacher.head, kv.value, kv.mod_revision))


def test_a_write_and_its_event_share_a_record_whichever_comes_first() -> None:
    cacher, _ = make()
    early, late = event("a/x", 5, "1"), event("a/y", 6, "2")
    cacher.apply(early)
    responses = [cacher.share(written_by(change, cacher)) for change in (early, late)]
    assert list(cacher.items) == ["a/x"]
    cacher.apply(late)
    assert cacher.items["a/x"] is responses[0]
    assert cacher.items["a/y"] is responses[1]


def test_a_write_never_takes_the_place_of_what_etcd_has() -> None:
    cacher, _ = make()
    cacher.share(written_by(event("a/x", 5, "lost in a restore"), cacher))
    cacher.apply(event("a/x", 5, "kept"))
    assert state(cacher)["a/x"]["data"] == {"v": "kept"}
    overtaken = written_by(event("a/x", 4, "earlier"), cacher)
    assert cacher.share(overtaken) is overtaken
