"""Sends one open page the complete state once, and then the changes, at most a few times a second. A slow page gets
fewer messages, not old ones.

The page may send `{"at": TIME | null, "step": -1 | 0 | 1}` for a moment of the past, `{"record": BOOLEAN}`, and
`{"stop": KEY}` for an action that runs.
"""

import asyncio
import contextlib
import itertools
import math
from collections.abc import Mapping
from typing import Any

import orjson
from aiohttp import WSMsgType, web

from kubette.stdx import tasks
from kubette.stdx.clock import SYSTEM_CLOCK
from kubette.tools.ui import counts, drain_cards
from kubette.tools.ui.recorder import Recorder
from kubette.tools.ui.runs import Runs
from kubette.tools.ui.things import Thing, Things, for_page
from kubette.tools.ui.world import World

PAUSE_S = 0.05
REST_SHARE = 5  # In a large cluster, the next message waits this many times as long as the last one took to make.
BEAT_S = 5.0  # A page that receives nothing for longer knows that it is disconnected.


def derived(things: Things, now: float) -> dict[str, Thing]:
    """Return what the page gets beside the things of a moment."""
    return {thing.key: thing for thing in itertools.chain(counts.of(things), drain_cards.of(things, now))}


def encode(news: Mapping[str, object]) -> bytes:
    return orjson.dumps(news, default=for_page, option=orjson.OPT_PASSTHROUGH_DATACLASS)


def _difference(old: Mapping[str, Thing], new: Mapping[str, Thing]) -> dict[str, Thing | None]:
    return {key: new.get(key) for key in old.keys() | new.keys() if old.get(key) != new.get(key)}


class Feed:
    def __init__(self, page: web.WebSocketResponse, world: World, recorder: Recorder, runs: Runs) -> None:
        self._page = page
        self._world = world
        self._recorder = recorder
        self._runs = runs
        self._changed = set(world.things)
        self._derived: dict[str, Thing] = {}
        self._wake = asyncio.Event()
        self._last_mark = 0
        self._journey: object = None
        self._wanted: tuple[float, int] | None = None

    async def serve(self, hello: Mapping[str, object]) -> None:
        """Serve the page until it closes."""
        self._world.listeners.append(self._note)
        self._recorder.listeners.append(self._wake.set)
        try:
            async with tasks.Scope() as scope:
                scope.start(self._send({"hello": hello}))
                async for message in self._page:
                    if message.type is WSMsgType.TEXT:
                        # Our page sends no such message.
                        with contextlib.suppress(ValueError, TypeError, AttributeError):
                            self._hear(orjson.loads(message.data), scope)
        finally:
            self._world.listeners.remove(self._note)
            self._recorder.listeners.remove(self._wake.set)

    def _note(self, key: str, _: object) -> None:
        self._changed.add(key)
        self._wake.set()

    def _hear(self, wish: dict[str, Any], scope: tasks.Scope) -> None:
        if "record" in wish:
            self._recorder.wish(bool(wish["record"]))
        if "stop" in wish:
            scope.start(self._runs.stop(str(wish["stop"])))
        if "at" in wish:
            self._wanted = math.inf if wish["at"] is None else float(wish["at"]), int(wish.get("step", 0))
            self._wake.set()

    async def _send(self, first: dict[str, object]) -> None:
        with contextlib.suppress(ConnectionError):
            while True:
                self._wake.clear()
                began = SYSTEM_CLOCK.monotonic()
                message = encode(first | self._news())
                took_s = SYSTEM_CLOCK.monotonic() - began
                await self._page.send_frame(message, WSMsgType.TEXT)
                first = {}
                await asyncio.sleep(max(PAUSE_S, REST_SHARE * took_s))
                with contextlib.suppress(TimeoutError):
                    async with asyncio.timeout(BEAT_S):
                        await self._wake.wait()

    def _news(self) -> dict[str, object]:
        world = self._world
        now = SYSTEM_CLOCK.wall()
        changed = {key: world.things.get(key) for key in self._changed}
        self._changed = set()
        sent = self._derived
        self._derived = derived(world.things, now)
        news: dict[str, object] = {"now": now, "begins": world.begins, "revision": world.revision}
        news["things"] = changed | _difference(sent, self._derived)
        if world.marks and world.marks[-1].id != self._last_mark:
            news["marks"] = [mark for mark in world.marks if mark.id > self._last_mark]
            self._last_mark = world.marks[-1].id
        if self._journey is not self._recorder.shown:
            news["journey"] = self._journey = self._recorder.shown
        if self._wanted is not None:
            # The past goes in the same message as the changes, because it is relative to the state after them.
            news["past"] = self._past(*self._wanted)
            self._wanted = None
        return news

    def _past(self, wanted: float, step: int) -> dict[str, object] | None:
        time = self._world.neighbour(wanted, step) if step else wanted
        if time is None or time == math.inf:
            return None
        time = max(time, self._world.begins)
        different, revision = self._world.at(time)
        then = derived(Things({**self._world.things, **different}), time)
        return {"time": time, "revision": revision, "things": different | _difference(self._derived, then)}
