"""The recording clients and the verdict together, in compressed time, over a store in memory: a good one passes
whatever befalls it, each planted fault is found.
"""

import asyncio
import random
from collections.abc import AsyncGenerator

import pytest

from kubette.tools.check import history, report, verdict
from kubette.tools.check.history import API, ETCD, keys_of
from kubette.tools.check.servers import Answer, Changes, Expired, NoAnswer, Version
from kubette.tools.check.workload import Workload

pytestmark = pytest.mark.looptime

Events = list[tuple[int, str, str | None, int, str | None]]


class Store:
    """`states[revision]` has, by key, the value and the revisions that wrote and created it."""

    def __init__(self, kind: str, rng: random.Random, fault: str, trouble: float) -> None:
        self.kind, self.rng, self.fault, self.trouble = kind, rng, fault, trouble
        self.states: list[dict[str, tuple[str, int, int]]] = [{}, {}]
        self.log: list[Events] = [[], []]
        self.oldest = 0
        self.news = asyncio.Condition()
        self.late: set[asyncio.Task[object]] = set()

    @property
    def revision(self) -> int:
        return len(self.states) - 1

    def strikes(self, fault: str) -> bool:
        return self.fault == fault and self.rng.random() < 0.2

    def is_troubled(self) -> bool:
        return self.rng.random() < self.trouble

    async def write(self, register: str, value: str | None) -> int:
        state, revision, events = dict(self.states[-1]), self.revision + 1, []
        for key in keys_of(register)[: 1 if self.strikes("half a transaction") else None]:
            before = state.pop(key, None)
            if value is not None:
                state[key] = value, revision, before[2] if before else revision
            events.append((revision, key, value, state[key][2] if value else 0, before[0] if before else None))
        self.states.append(self.states[-1] if self.strikes("a write is forgotten") else state)
        self.log.append(events)
        async with self.news:
            self.news.notify_all()
        return revision - self.strikes("a revision is used twice")


class Server:
    def __init__(self, name: str, store: Store) -> None:
        self.name, self.store = name, store

    async def prepare(self) -> None: ...

    async def clean(self) -> None: ...

    async def _call(self, act) -> Answer:
        """Trouble: refused, lost on the way there, lost on the way back, or carried out long after its client has given
        up.
        """
        store = self.store
        await asyncio.sleep(store.rng.uniform(0.001, 0.02))
        trouble = store.rng.choice(("refused", "there", "back", "late")) if store.is_troubled() else ""
        if trouble == "late":
            asyncio.get_running_loop().call_later(
                store.rng.random(), lambda: store.late.add(asyncio.create_task(act()))
            )
        answer = await act() if trouble in ("", "back") else None
        await asyncio.sleep(store.rng.uniform(0.001, 0.02))
        if trouble or answer is None or store.strikes("a refused write happens"):
            raise NoAnswer(trouble, definite=trouble in ("", "refused"))
        return answer

    def _version(self, key: str, revision: int = -1) -> Version:
        return Version(*self.store.states[revision].get(keys_of(key)[0], ())[:2])

    def _told(self, revision: int) -> int:
        return revision if self.store.kind == ETCD else 0

    async def get(self, key: str) -> Answer:
        async def act() -> Answer:
            revision = max(1, self.store.revision - 3 * self.store.strikes("a read is stale"))
            return Answer(self._version(key, revision).value, self._told(revision), self._version(key, revision))

        return await self._call(act)

    async def put(self, key: str, value: str) -> Answer:
        return await self._call(lambda: self._put(None, key, value))

    async def _put(self, result: bool | None, key: str, value: str) -> Answer:
        revision = await self.store.write(key, value)
        return Answer(result, revision, Version(value, revision))

    async def cas(self, key: str, expected: Version, value: str) -> Answer:
        async def act() -> Answer:
            if self._version(key).value == expected.value or self.store.fault == "an update is lost":
                return await self._put(True, key, value)
            return Answer(False, self._told(self.store.revision))

        return await self._call(act)

    async def delete(self, key: str) -> Answer:
        async def act() -> Answer:
            is_there = self._version(key).value is not None
            return Answer(
                int(is_there),
                self._told(await self.store.write(key, None) if is_there else self.store.revision),
                Version(),
            )

        return await self._call(act)

    async def list(self, may_be_old: bool) -> Answer:
        async def act() -> Answer:
            revision = max(1, self.store.revision - 3 * (may_be_old or self.store.fault == "a list is stale"))
            return Answer({key: each[0] for key, each in self.store.states[revision].items()}, revision)

        return await self._call(act)

    async def watch(self, start: int) -> AsyncGenerator[Changes | None, None]:
        store = self.store
        await asyncio.sleep(0.01)
        if start < store.oldest:
            raise Expired
        yield None
        revision = start + (store.fault == "a watch resumes too late" and start > 2)
        while True:
            async with store.news:
                await store.news.wait_for(
                    lambda: store.revision > revision or (store.log[revision:] and store.fault != "events are swapped")
                )
            if store.rng.random() < store.trouble / 4:
                store.oldest = store.revision + 2  # all servers begin anew
            if revision < store.oldest - 1:
                raise NoAnswer("EOF")
            if store.fault == "a watch falls silent" and revision > 20:
                await asyncio.Event().wait()
            for message in self._messages(revision):
                yield message
            revision += 1

    def _messages(self, revision: int) -> "list[Changes]":
        store, events = self.store, self.store.log[revision]
        if store.strikes("an event is dropped"):
            return []
        if store.strikes("a previous value is wrong"):
            events = [(*each[:4], "other") for each in events]
        if store.strikes("a change is called a creation"):
            events = [(*each[:3], revision, each[4]) for each in events]
        if store.strikes("a transaction is split"):
            return [Changes(revision, [each]) for each in events]
        if store.fault == "events are swapped":
            return [] if revision % 2 else [Changes(each, store.log[each]) for each in (revision + 1, revision)]
        bookmarks = [Changes(revision - (not store.strikes("a bookmark is early")), [])] * (revision % 3 == 0)
        return [*bookmarks, *[Changes(revision, events)] * (1 + store.strikes("an event is repeated"))]


async def recorded(kind: str, seed: int, fault: str = "", trouble: float = 0.0) -> history.History:
    rng, loop, stop = random.Random(seed), asyncio.get_running_loop(), asyncio.Event()
    store, lines = Store(kind, rng, fault, trouble), [history.Begin(history.FORMAT)]
    loop.call_later(2.0 if fault else 5.0, stop.set)
    await Workload(kind, [Server(name, store) for name in "ab"], lines.append, loop.time, 0.03, rng).run(
        stop, settle_s=10.0
    )
    await asyncio.sleep(1.1)  # for what is late
    return history.parse(map(history.encode, [*lines, history.End(loop.time())]))


@pytest.mark.parametrize("kind", [ETCD, API])
@pytest.mark.parametrize("seed", range(2))
@pytest.mark.more
async def test_a_good_store_passes_although_answers_are_lost_and_watches_must_begin_anew(kind: str, seed: int) -> None:
    made = await recorded(kind, seed, trouble=0.1)
    verdicts = verdict.judge(made)
    assert report.outcome(*verdicts) == report.HOLDS, report.text(made, verdicts)
    assert any(call.ret is None for call in made.calls)
    assert len({line.watch for line in made.watched}) > 3


async def test_the_clients_and_watches_follow_the_servers_that_come_and_go() -> None:
    rng, loop, stop = random.Random(1), asyncio.get_running_loop(), asyncio.Event()
    store, lines = Store(ETCD, rng, "", 0.0), [history.Begin(history.FORMAT)]
    first, *later = (Server(name, store) for name in "abcde")
    workload = Workload(ETCD, [first, later[0]], lines.append, loop.time, 0.03, rng)
    changed_at = loop.time() + 1
    loop.call_at(changed_at, workload.set_servers, later)
    loop.call_later(3, stop.set)
    await workload.run(stop, settle_s=10.0)
    made = history.parse(map(history.encode, [*lines, history.End(loop.time())]))
    assert report.outcome(*verdict.judge(made)) == report.HOLDS
    clients = {call.client for call in made.calls if call.call > changed_at and not call.client.startswith("last")}
    assert clients == {"1@b", "2@c", "3@d", "4@e"}
    assert {line.server for line in lines if isinstance(line, history.Opened)} == set("abcde")


async def test_old_registers_are_deleted() -> None:
    *_, last = (call for call in (await recorded(API, 1)).calls if call.kind == "list")
    assert not [key for key in last.result if key.startswith("r0-")]


@pytest.mark.parametrize(
    ("kind", "fault", "promise", "words"),
    [
        (ETCD, "a read is stale", "order", "no order of these calls"),
        (API, "a read is stale", "order", "no order of these calls"),
        (API, "an update is lost", "order", "no order of these calls"),
        (API, "a list is stale", "order", "came after one at"),
        (ETCD, "a revision is used twice", "order", "two writes were given revision"),
        (ETCD, "a write is forgotten", "writes", "at revision"),
        (API, "a write is forgotten", "writes", "at revision"),
        (ETCD, "half a transaction", "writes", "/b is"),
        (API, "a refused write happens", "watches", "did not happen"),
        (ETCD, "an event is dropped", "watches", "not shown"),
        (API, "an event is dropped", "watches", "not shown"),
        (API, "an event is repeated", "watches", "uniqueness"),
        (API, "events are swapped", "watches", "order"),
        (ETCD, "a transaction is split", "watches", "atomicity"),
        (ETCD, "a bookmark is early", "watches", "bookmarks"),
        (ETCD, "a watch resumes too late", "watches", "resumption"),
        (ETCD, "a previous value is wrong", "watches", "before, said: 'other'"),
        (API, "a change is called a creation", "watches", "was created at"),
        (API, "a watch falls silent", "watches", "is silent"),
    ],
)
@pytest.mark.more
async def test_a_planted_fault_is_found_and_shown_in_a_few_lines(
    kind: str, fault: str, promise: str, words: str
) -> None:
    made = await recorded(kind, 1, fault)
    verdicts = {each.id: each for each in verdict.judge(made)}
    found = [each for each in verdicts[f"{kind}-{promise}"].violations if words in each.what]
    assert found, report.text(made, list(verdicts.values()))
    assert min(len(each.history) for each in found) <= 7
    if promise == "watches" and fault != "a refused write happens":
        assert report.outcome(verdicts[f"{kind}-order"]) == report.HOLDS
