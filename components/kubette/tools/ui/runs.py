"""Keeps the actions that change the cluster in the world, and stops them. They outlast the page that began them."""

import asyncio
import codecs
import dataclasses
import itertools
import signal

from kubette.stdx.clock import SYSTEM_CLOCK
from kubette.tools.ui import process_groups
from kubette.tools.ui.things import Run
from kubette.tools.ui.world import World

REMEMBERED_MAX = 20  # of those that have ended
OUTPUT_CHARACTERS_MAX = 20_000
BY_USER = "you"


class Tracked:
    """One action while it runs."""

    def __init__(self, world: World, run: Run, process: asyncio.subprocess.Process) -> None:
        self.run = run
        self.process = process
        self.ended = asyncio.Event()
        self.stopped_by = ""
        self._world = world
        self._decoder = codecs.getincrementaldecoder("utf-8")(errors="replace")
        world.put(run, SYSTEM_CLOCK.wall())

    def print(self, chunk: bytes) -> None:
        output = self.run.output + self._decoder.decode(chunk)
        self.run = dataclasses.replace(self.run, output=output[-OUTPUT_CHARACTERS_MAX:])
        self._world.put(self.run, SYSTEM_CLOCK.wall(), is_counting=True)

    def end(self) -> None:
        now = SYSTEM_CLOCK.wall()
        code = -signal.SIGKILL if self.process.returncode is None else self.process.returncode
        self.run = dataclasses.replace(self.run, code=code, ended_at=now, stopped_by=self.stopped_by if code else "")
        self._world.put(self.run, now)
        self.ended.set()


class Runs:
    def __init__(self, world: World) -> None:
        self._world = world
        self._numbers = itertools.count(1)
        self._running: dict[str, Tracked] = {}

    def begin(self, process: asyncio.subprocess.Process, action: str, line: str, node: str) -> Tracked:
        ended = [run for run in self._world.things.all(Run) if run.code is not None]
        for run in ended[:-REMEMBERED_MAX]:
            self._world.remove(run.key, SYSTEM_CLOCK.wall())
        run = Run(name=str(next(self._numbers)), action=action, line=line, node=node)
        self._running[run.key] = Tracked(self._world, run, process)
        return self._running[run.key]

    def end(self, tracked: Tracked) -> None:
        del self._running[tracked.run.key]
        tracked.end()

    async def stop(self, key: str) -> None:
        """Stop an action for the user, unless it has ended by now."""
        if tracked := self._running.get(key):
            await _stop(tracked, BY_USER)

    async def stop_all(self, command: str, session: int) -> None:
        """Stop all actions for one of kubette's commands. That may itself be an action, and has this session."""
        others = [tracked for tracked in self._running.values() if tracked.process.pid != session]
        await asyncio.gather(*(_stop(tracked, f'"kubette {command}"') for tracked in others))


async def _stop(tracked: Tracked, who: str) -> None:
    tracked.stopped_by = tracked.stopped_by or who
    await process_groups.end(tracked.process)
    await tracked.ended.wait()
