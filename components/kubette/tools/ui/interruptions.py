"""Serves the socket at which kubette's commands ask the page to end its actions (`cluster/access/open_pages.py`)."""

import asyncio
import contextlib
import secrets

from kubette.machines import layout
from kubette.stdx import json_lines, polling, unix_sockets
from kubette.tools.ui.evictions import EvictionLog
from kubette.tools.ui.runs import Runs

LOOK_EVERY_S = 1.0
REQUEST_TIMEOUT_S = 10.0


class Interruptions:
    def __init__(self, cluster_dir: layout.Layout, runs: Runs, evictions: EvictionLog) -> None:
        self._cluster_dir = cluster_dir
        self._runs = runs
        self._evictions = evictions
        self._path = cluster_dir.page_sockets / f"{secrets.token_hex(8)}.sock"

    async def run(self) -> None:
        """The page stays open through a purge, so it listens again when there is a new cluster of that name."""
        while True:
            await polling.until(self._cluster_dir.exists, pause=LOOK_EVERY_S)
            with contextlib.suppress(OSError):  # The disk is full, or a purge is under way.
                await self._listen()
            await asyncio.sleep(LOOK_EVERY_S)

    async def _listen(self) -> None:
        self._path.parent.mkdir(mode=0o700, exist_ok=True)
        server = await asyncio.start_unix_server(self._serve, sock=unix_sockets.listen(self._path))
        try:
            await polling.until(lambda: not self._path.exists(), pause=LOOK_EVERY_S)
        finally:
            server.close()
            self._path.unlink(missing_ok=True)

    async def _serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with contextlib.closing(writer), contextlib.suppress(OSError, ValueError, KeyError):
            request = json_lines.decode(await asyncio.wait_for(reader.readline(), REQUEST_TIMEOUT_S))
            await self._runs.stop_all(request["command"], request["session"])
            if request["goesBack"]:
                self._evictions.forget_all()
            writer.write(json_lines.encode({}))
