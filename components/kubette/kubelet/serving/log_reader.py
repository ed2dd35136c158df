"""Reads a container's log file for `kubectl logs`: tail, since, timestamps, limits, following (kuberuntime/logs).

Following waits for inotify events, and once a second makes sure that the container still runs.
"""

import asyncio
import contextlib
import os
from collections.abc import AsyncGenerator, Awaitable, Callable
from dataclasses import dataclass
from typing import BinaryIO

from kubette.kubelet.cri import cri_logs
from kubette.stdx import inotify

BLOCK = 64 * 1024
CHECK_S = 1.0  # upstream's logForceCheckPeriod


@dataclass(frozen=True, slots=True)
class Options:
    """PodLogOptions as the reader needs them."""

    follow: bool = False
    tail: int | None = None
    since: float = 0.0  # Unix seconds
    timestamps: bool = False
    limit_bytes: int | None = None
    stream: str = ""  # stdout or stderr alone


def tail_position(file: BinaryIO, lines: int, end: int) -> int:
    """Read backwards to find the offset at which the last `lines` records before `end` begin."""
    position = end
    tail = b""
    while position > 0:
        step = min(BLOCK, position)
        position -= step
        file.seek(position)
        tail = file.read(step) + tail
        # The first line of the piece may be cut: only whole lines are counted.
        cut = 0 if position == 0 else tail.find(b"\n") + 1
        offset = cri_logs.tail_offset(tail[cut:], lines)
        if offset > 0 or position == 0:
            return position + cut + offset
    return 0


async def read(
    path: str, options: Options, is_running: Callable[[], Awaitable[bool]], is_notified: bool = True
) -> AsyncGenerator[bytes, None]:
    """Yield the log's text in chunks. A follower that is not notified polls once a second. Raises OSError.

    The first chunk never waits for the container, so that a response can begin. It is empty if there is no text yet.
    """
    left = options.limit_bytes
    file = _open(path)
    with contextlib.ExitStack() as stack:
        stack.callback(lambda: file.close())  # Rotation may have replaced the file by then.
        watcher: inotify.Watcher | None = None
        if options.follow and is_notified:
            # Without inotify, the check once a second finds the new lines.
            with contextlib.suppress(OSError):
                watcher = stack.enter_context(inotify.Watcher())
                watcher.add(path, inotify.CHANGES_OF_FILE)
        # Fix the end now, so that a tail has the requested number of lines even if the container keeps writing.
        end = file.seek(0, os.SEEK_END)
        file.seek(tail_position(file, options.tail, end) if options.tail is not None else 0)
        rest = b""
        stopped = False
        has_begun = False
        is_bounded = options.tail is not None and not options.follow
        while True:
            block = file.read(min(BLOCK, end - file.tell()) if is_bounded else BLOCK)
            if block:
                *lines, rest = (rest + block).split(b"\n")
                out = b"".join(_render(line, options) for line in lines)
                if left is not None:
                    size = len(out)
                    out = out[:left]
                    left -= size
                if out:
                    has_begun = True
                    yield out
                if left is not None and left <= 0:
                    return
                continue
            if not options.follow or stopped:
                return
            if not has_begun:
                has_begun = True
                yield b""
                continue
            renewed = _rotated(file, path)
            if renewed is not None:
                file.close()  # else it takes room on the disk for as long as somebody follows
                file = renewed
                rest = b""
                if watcher is not None:
                    with contextlib.suppress(OSError):
                        watcher.add(path, inotify.CHANGES_OF_FILE)
                continue
            has_changed = await (asyncio.sleep(CHECK_S, False) if watcher is None else watcher.wait(CHECK_S))
            if not has_changed and not await is_running():
                # One more look: the last lines may have been written just before the end.
                stopped = True


def _open(path: str) -> BinaryIO:
    """Open a log but follow no symlink, by which a pod that mounts the node's logs could read any of its files."""
    return os.fdopen(os.open(path, os.O_RDONLY | os.O_NOFOLLOW | os.O_CLOEXEC), "rb")


def _rotated(file: BinaryIO, path: str) -> BinaryIO | None:
    """Open and return the new file if the log was rotated while it was being read."""
    try:
        if os.stat(path).st_ino == os.fstat(file.fileno()).st_ino:
            return None
        return _open(path)
    except OSError:
        return None


def _render(raw: bytes, options: Options) -> bytes:
    line = cri_logs.parse(raw)
    if line is None or (options.stream and line.stream != options.stream):
        return b""
    if options.since and line.seconds < options.since:
        return b""
    return line.timestamp + b" " + line.text if options.timestamps else line.text
