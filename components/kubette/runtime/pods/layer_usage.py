"""Measures the containers' writable layers in a thread, and at most once in a period, as containerd does.

A layer may have millions of files. A request therefore waits only briefly, and otherwise gets the last measurement.
"""

import asyncio
import contextlib
import os
from collections.abc import Iterable
from pathlib import Path
from typing import NamedTuple

from kubette.stdx import clock

PERIOD_S = 10.0  # containerd's stats_collect_period
WAIT_S = 1.0


class Usage(NamedTuple):
    used_bytes: int
    inodes: int
    wall_time: float
    monotonic_time: float


class LayerUsage:
    """Remembers the last measurement of each layer that exists."""

    def __init__(self, now: clock.Clock) -> None:
        self._clock = now
        self._measured: dict[Path, Usage] = {}
        self._walks: dict[Path, asyncio.Future[tuple[int, int]]] = {}

    def last(self, layer: Path) -> Usage | None:
        return self._measured.get(layer)

    async def refresh(self, layers: Iterable[Path]) -> None:
        """Measure those of the layers whose period has passed."""
        begun = [self._begin_walk(layer) for layer in layers if self._is_due(layer)]
        if not begun:
            return
        await asyncio.wait(begun, timeout=WAIT_S)
        self._measured = {layer: usage for layer, usage in self._measured.items() if layer.exists()}

    def _is_due(self, layer: Path) -> bool:
        last = self._measured.get(layer)
        if last is None:
            return True
        return layer not in self._walks and self._clock.monotonic() - last.monotonic_time >= PERIOD_S

    def _begin_walk(self, layer: Path) -> asyncio.Future[tuple[int, int]]:
        def ended(walk: asyncio.Future[tuple[int, int]]) -> None:
            del self._walks[layer]
            self._measured[layer] = Usage(*walk.result(), self._clock.wall(), self._clock.monotonic())

        if layer not in self._walks:
            self._walks[layer] = asyncio.get_running_loop().run_in_executor(None, measure, layer)
            self._walks[layer].add_done_callback(ended)
        return self._walks[layer]


def measure(layer: Path) -> tuple[int, int]:
    """Return the bytes and the inodes below a directory. A file with several links counts once."""
    used = 0
    inodes = 0
    linked: set[int] = set()
    directories = [str(layer)]
    while directories:
        # The container may delete any file meanwhile.
        with contextlib.suppress(OSError), os.scandir(directories.pop()) as entries:
            for entry in entries:
                try:
                    status = entry.stat(follow_symlinks=False)
                except OSError:
                    continue
                if entry.is_dir(follow_symlinks=False):
                    directories.append(entry.path)
                elif status.st_ino in linked:
                    continue
                elif status.st_nlink > 1:
                    linked.add(status.st_ino)
                used += status.st_blocks * 512
                inodes += 1
    return used, inodes
