"""Writes audit events to standard output or to a file, rotated by size, with backups limited in number and age.

Counterparts upstream: plugin/audit/log, plugin/audit/buffered, and the lumberjack library, whose names of old files are
kept: `audit-2026-01-02T03-04-05.006.log`.

A `blocking` mode writes before the request goes on. `batch` keeps lines in a buffer and writes them later, as the
--audit-log-batch-* flags say; what does not fit is dropped and counted. A line is written by one write(2), so that
nothing gets between its parts.
"""

import asyncio
import contextlib
import datetime
import gzip
import math
import os
import re
import shutil
import sys
import threading
from collections.abc import Callable
from pathlib import Path
from typing import Protocol

from kubette.component_base import logs
from kubette.kube_apiserver.audit.batches import BUFFER_FULL, Batches
from kubette.program_options.kube_apiserver.audit_options import BATCH, Delivery
from kubette.stdx.clock import Clock

log = logs.logger(__name__)

BUFFER_EVENTS = 10_000  # upstream's --audit-log-batch-buffer-size
DEFAULT_SIZE_MB = 100  # lumberjack's, for --audit-log-maxsize=0
MEGABYTE = 1024 * 1024
_STAMP = re.compile(r"\d{4}-\d\d-\d\dT\d\d-\d\d-\d\d\.\d{3}")


class Output(Protocol):
    """Takes whole lines. Raises OSError."""

    def write(self, lines: bytes) -> None: ...


class Standard:
    """Writes to standard output, for `--audit-log-path=-`."""

    def write(self, lines: bytes) -> None:
        sys.stdout.buffer.write(lines)
        sys.stdout.buffer.flush()


class RotatedFile:
    """A log file that is rotated when a line would make it too long."""

    def __init__(
        self,
        path: str,
        size_mb: int,
        backups: int,
        age_days: int,
        clock: Clock,
        *,
        rotates: bool = True,
        compresses: bool = False,
    ) -> None:
        self._path = Path(path)
        self._limit = (size_mb or DEFAULT_SIZE_MB) * MEGABYTE if rotates else math.inf
        self._compresses = compresses
        self._backups = backups
        self._age_s = age_days * 86400
        self._clock = clock
        self._fd = -1
        self._size = 0

    def write(self, lines: bytes) -> None:
        if self._fd >= 0 and self._size + len(lines) > self._limit:
            self._rotate()
        if self._fd < 0:
            self._open()
        self._size += len(lines)
        while lines:
            lines = lines[os.write(self._fd, lines) :]

    def _open(self) -> None:
        self._path.parent.mkdir(mode=0o755, parents=True, exist_ok=True)
        self._fd = os.open(self._path, os.O_WRONLY | os.O_APPEND | os.O_CREAT | os.O_CLOEXEC, 0o600)
        self._size = os.fstat(self._fd).st_size

    def _rotate(self) -> None:
        os.close(self._fd)
        self._fd = -1
        moment = datetime.datetime.fromtimestamp(self._clock.wall(), datetime.UTC)
        stamp = moment.strftime("%Y-%m-%dT%H-%M-%S.") + f"{moment.microsecond // 1000:03}"
        rotated = self._path.with_name(f"{self._path.stem}-{stamp}{self._path.suffix}")
        with contextlib.suppress(FileNotFoundError):
            os.rename(self._path, rotated)
        self._remove_old()
        if self._compresses:  # Compression takes seconds, and must not block requests.
            threading.Thread(target=_compress, args=(rotated,), name="audit-log-compress").start()

    def _old(self) -> list[tuple[str, Path]]:
        """Rotated files with their times, the newest first."""
        prefix = f"{self._path.stem}-"
        suffix = self._path.suffix
        found = []
        for path in self._path.parent.iterdir():
            name = path.name.removesuffix(".gz")
            stamp = name.removeprefix(prefix).removesuffix(suffix)
            if name == f"{prefix}{stamp}{suffix}" and _STAMP.fullmatch(stamp):
                found.append((stamp, path))
        return sorted(found, reverse=True)

    def _remove_old(self) -> None:
        oldest = self._clock.wall() - self._age_s
        for number, (stamp, path) in enumerate(self._old()):
            made = datetime.datetime.strptime(stamp, "%Y-%m-%dT%H-%M-%S.%f").replace(tzinfo=datetime.UTC).timestamp()
            if (self._backups and number >= self._backups) or (self._age_s and made < oldest):
                path.unlink(missing_ok=True)


def _compress(path: Path) -> None:
    """Replace a file by `FILE.gz`. After a failure the uncompressed file is still there."""
    partial = path.with_name(f"{path.name}.gz.partial")
    try:
        partial.touch(mode=0o600)
        with path.open("rb") as plain, gzip.open(partial, "wb", compresslevel=6) as compressed:
            shutil.copyfileobj(plain, compressed)
        partial.rename(path.with_name(f"{path.name}.gz"))
        path.unlink()
    except OSError as error:
        log.error("Failed to compress an audit log", path=str(path), err=error)
        with contextlib.suppress(OSError):
            partial.unlink()


class Backend:
    """Writes audit lines to an output.

    `put` returns whether a line is or will be written. `failed` is called for lost lines, with the reason.
    """

    def __init__(
        self, output: Output, mode: str, failed: Callable[[int, str], None], delivery: Delivery | None = None
    ) -> None:
        self._output = output
        self._failed = failed
        delivery = delivery or Delivery("log", mode, BUFFER_EVENTS)
        self._batches = Batches(delivery) if mode == BATCH else None
        # With the default flags nothing makes a line wait, and all lines of one turn of the loop are written together.
        self._waits = delivery.batch_size > 1 or delivery.is_throttled

    def put(self, line: bytes) -> bool:
        if self._batches is None:
            return self._write(line, 1)
        if not self._batches.maybe_put(line):
            self._failed(1, BUFFER_FULL)
        elif not self._waits:
            asyncio.get_running_loop().call_soon(self.flush)
        return True

    async def run(self) -> None:
        """Write the batches that have to wait, if there are any."""
        while self._batches is not None and self._waits:
            batch = await self._batches.wait_batch()
            self._write(b"".join(batch), len(batch))

    def flush(self) -> None:
        """Write the buffered lines."""
        lines = []
        while self._batches is not None and (batch := self._batches.take_nowait()):
            lines += batch
        if lines:
            self._write(b"".join(lines), len(lines))

    def _write(self, lines: bytes, count: int) -> bool:
        try:
            self._output.write(lines)
        except OSError as error:
            self._failed(count, str(error))
            return False
        return True
