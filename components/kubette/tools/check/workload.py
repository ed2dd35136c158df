"""Runs clients and watches across the servers of one store, and records all their requests and results.

Clients read, write, compare and swap, delete and list a few registers. Every value is written only once. After some
calls the clients move on to new registers and delete the old ones. That way, unknown outcomes do not slow the
linearizability search forever, and the store does not grow.
"""

import asyncio
import contextlib
import itertools
import random
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass

from kubette.stdx import polling
from kubette.stdx.tasks import Scope
from kubette.tools.check.history import ETCD, WRITES, Call, Line, Look, Opened, Overdue, Shown, register_of
from kubette.tools.check.servers import Answer, Expired, NoAnswer, Server, Version

CLIENTS_MIN = 3
REGISTERS = 3
CALLS_PER_REGISTER = 40
MIX = {"get": 6, "put": 4, "cas": 4, "delete": 1, "list": 1, "peek": 1}
RETRY_S = 0.2
HOP_S = (0.2, 2.0)  # how long the hopping watch stays on one server
# How long the other watches stay on another server, and on their own. The latter exceeds the API's minute between
# bookmarks.
AWAY_S = 3.0
STAY_S = 90.0


@dataclass(slots=True)
class _Watch:
    """One watch of the workload. `start` is the revision that it waits for."""

    home: int | None
    start: int
    server: Server | None = None
    name: str = ""
    opened: float = 0.0
    stay: asyncio.Timeout | None = None


class Workload:
    """Runs the clients and watches of one store. `pause_s` is the mean time between two calls of one client."""

    def __init__(
        self,
        store: str,
        servers: Sequence[Server],
        write: Callable[[Line], None],
        now: Callable[[], float],
        pause_s: float,
        rng: random.Random,
    ) -> None:
        self._store = store
        self._servers = list(servers)  # It only grows, because the watches know them by their positions.
        self._present = list(servers)
        self._write = write
        self._now = now
        self._pause_s = pause_s
        self._rng = rng
        self._turns = itertools.count()
        self._values = itertools.count(1)
        self._watch_names = itertools.count(1)
        self._seen: dict[str, Version] = {}
        self._old: list[str] = []
        self._generation = 0
        self._newest = 0  # revision
        self._failures: dict[str, float] = {}  # when a call to each server last got no response
        self._news = asyncio.Event()
        self._watches: list[_Watch] = []
        self._clients: list[asyncio.Task[None]] = []
        self._servers_changed = asyncio.Event()
        self.has_begun = asyncio.Event()

    def set_servers(self, servers: Sequence[Server]) -> None:
        """Go on with these servers. A new one gets a client and a watch, and one that is gone is no longer asked."""
        self._servers += [server for server in servers if server not in self._servers]
        self._present = list(servers)
        self._servers_changed.set()

    async def run(self, stop: asyncio.Event, settle_s: float) -> None:
        """Run the workload until `stop`. Then make a last write, which every watch must show, and a last list.

        `settle_s` is how long to wait for a store that does not respond.
        """
        try:
            await self._insist(self._begin, settle_s)
            async with Scope() as scope:
                staffing = scope.start(self._keep_staffed(scope, stop))
                await self.has_begun.wait()
                await stop.wait()
                staffing.cancel()
                await asyncio.gather(*self._clients)
                await self._conclude(self._watches, settle_s)
            await self._insist(lambda server: server.clean(), settle_s)
        except NoAnswer as error:
            self._write(Look(self._store, self._now(), unseen=[f"no server answers: {error}"]))
        finally:
            self.has_begun.set()

    async def _keep_staffed(self, scope: Scope, stop: asyncio.Event) -> None:
        """Give each server a watch and a client. One more watch hops from server to server."""
        while True:
            self._servers_changed.clear()
            homes = [watch.home for watch in self._watches]
            for home in (*range(len(self._servers)), None):
                if home not in homes:
                    self._watches.append(_Watch(home, self._newest + 1))
                    scope.start(self._follow(self._watches[-1]))
            for number in range(len(self._clients), max(CLIENTS_MIN, len(self._present))):
                self._clients.append(scope.start(self._work(number, stop)))
            self.has_begun.set()
            await self._servers_changed.wait()

    async def _begin(self, server: Server) -> None:
        await server.prepare()
        self._newest = (await server.list(may_be_old=False)).revision

    async def _insist(self, attempt: Callable[[Server], Awaitable[object]], patience_s: float) -> None:
        """Try one server after another until the attempt succeeds. Raises NoAnswer."""
        give_up = self._now() + patience_s
        servers = sorted(self._present, key=lambda server: self._failures.get(server.name, 0.0))
        async for turn in polling.Attempts(pause=RETRY_S):
            try:
                await attempt(servers[turn % len(servers)])
                return
            except NoAnswer:
                if self._now() >= give_up and turn + 1 >= len(servers):
                    raise

    async def _work(self, number: int, stop: asyncio.Event) -> None:
        while not stop.is_set():
            server = self._present[number % len(self._present)]
            try:
                await self._call(server, f"{number + 1}@{server.name}", *self._next())
            except NoAnswer:
                await asyncio.sleep(RETRY_S)
            await asyncio.sleep(self._rng.uniform(0, 2 * self._pause_s))

    def _next(self) -> tuple[str, str]:
        if self._old:
            return "delete", self._old.pop()
        self._generation = next(self._turns) // (REGISTERS * CALLS_PER_REGISTER)
        (kind,) = self._rng.choices(tuple(MIX), tuple(MIX.values()))
        position = self._rng.randrange(REGISTERS)
        return kind, "" if kind in ("list", "peek") else f"r{self._generation}-{position}" + "/" * (
            self._store == ETCD and position == 0
        )

    async def _call(self, server: Server, client: str, kind: str, key: str) -> Answer:
        expected = self._seen.get(key, Version())
        value = f"v{next(self._values)}"
        asked = Call(
            self._store,
            client,
            kind,
            self._now(),
            key=key,
            argument={"put": value, "cas": (expected.value, value)}.get(kind),
        )
        try:
            answer = await _ask(server, kind, key, expected, value)
        except NoAnswer as error:
            self._failures[server.name] = self._now()
            if kind in WRITES and not error.definite:
                self._write(asked)
            raise
        self._write(asked._replace(ret=self._now(), result=answer.result, revision=answer.revision))
        self._newest = max(self._newest, answer.revision)
        if answer.version == Version():
            self._seen.pop(key, None)
        elif answer.version is not None:
            self._seen[key] = answer.version
        if kind == "list":
            current = f"r{self._generation}-", f"r{self._generation - 1}-"
            self._old = sorted({register_of(each) for each in answer.result if not each.startswith(current)})
        return answer

    async def _follow(self, watch: _Watch) -> None:
        """Follow a watch. When its connection ends, resume it at the next server.

        If no server has that revision any more, a new watch begins at the current revision.
        """
        position = watch.home or 0
        is_refused = False
        fruitless = 0
        watch.name = str(next(self._watch_names))
        while True:
            count = len(self._servers)
            start = watch.start
            stay_s = self._rng.uniform(*HOP_S) if watch.home is None else STAY_S if position == watch.home else AWAY_S
            try:
                async with asyncio.timeout(stay_s) as watch.stay:
                    await self._connection(watch, self._servers[position])
            except TimeoutError:
                position = self._rng.randrange(count) if watch.home is None else watch.home
                continue
            except Expired:
                is_refused = True
            except NoAnswer:
                pass  # The clients have seen this failure too.
            finally:
                watch.server = watch.stay = None
                is_refused, fruitless = (is_refused, fruitless + 1) if watch.start == start else (False, 0)
            if is_refused and fruitless > count and self._newest >= watch.start:
                watch.name = str(next(self._watch_names))
                watch.start = self._newest + 1
                is_refused = False
                self._news.set()
            position = (position + 1) % count
            await asyncio.sleep(RETRY_S)

    async def _connection(self, watch: _Watch, server: Server) -> None:
        if server not in self._present:
            raise NoAnswer("its machine has been removed")
        async with contextlib.aclosing(server.watch(watch.start)) as messages:
            async for changes in messages:
                if changes is None:
                    watch.server = server
                    watch.opened = self._now()
                    self._write(Opened(self._store, watch.name, watch.opened, server.name, watch.start))
                    continue
                self._write(Shown(self._store, watch.name, self._now(), *changes))
                watch.start = max(watch.start, 1 + (changes.events[-1][0] if changes.events else changes.revision))
                self._news.set()

    async def _conclude(self, watches: Sequence[_Watch], settle_s: float) -> None:
        await self._insist(lambda server: self._call(server, f"last@{server.name}", "put", "last"), settle_s)
        last = self._seen["last"].revision
        answers = await asyncio.gather(*map(self._lists, self._servers))
        if not any(answers):
            await self._insist(lambda server: self._call(server, f"last@{server.name}", "list", ""), settle_s)
        for watch in watches:
            # A connection to a machine that has lost its power looks like one to a server that is silent.
            if (
                watch.server
                and watch.stay
                and not watch.stay.expired()
                and self._has_failed(watch.server, since=watch.opened)
            ):
                watch.stay.reschedule(0)
        waiting = [watch for watch in watches if watch.home is not None and answers[watch.home]]
        began = self._now()
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(settle_s):
                while any(watch.start <= last for watch in waiting):
                    self._news.clear()
                    await self._news.wait()
        for watch in waiting:
            server = watch.server
            if server and watch.start <= last and watch.opened < began + settle_s / 2 and await self._lists(server):
                if watch.start <= last and not self._has_failed(server, since=watch.opened):
                    self._write(Overdue(self._store, watch.name, self._now(), last))

    async def _lists(self, server: Server) -> bool:
        if server not in self._present:
            return False
        try:
            await self._call(server, f"last@{server.name}", "list", "")
        except NoAnswer:
            return False
        return True

    def _has_failed(self, server: Server, since: float) -> bool:
        return server not in self._present or self._failures.get(server.name, -1.0) >= since


def _ask(server: Server, kind: str, key: str, expected: Version, value: str) -> Awaitable[Answer]:
    match kind:
        case "get":
            return server.get(key)
        case "put":
            return server.put(key, value)
        case "cas":
            return server.cas(key, expected, value)
        case "delete":
            return server.delete(key)
    return server.list(may_be_old=kind == "peek")
