"""`crictl logs`: reads a container's log file, whose lines are `TIME STREAM F|P TEXT`."""

import collections
import contextlib
import datetime
import os
import sys
import time
from collections.abc import Callable, Iterable, Iterator
from typing import BinaryIO

from kubette.component_base.cli import flags
from kubette.cri import api_pb2
from kubette.runtime.crictl.client import Client, Failure, for_each, log, warn_of_difference
from kubette.runtime.crictl_options import Options
from kubette.stdx.clock import SYSTEM_CLOCK

_FOLLOW_PERIOD_S = 0.25


def logs(client: Client, options: Options) -> str:
    if not options.args:
        raise Failure("ID cannot be empty")
    if options.stream not in ("", "stdout", "stderr"):
        raise Failure(f'invalid stream "{options.stream}", must be "stdout" or "stderr"')
    if {"tail", "stream"} <= options.changed:
        raise Failure("--tail and --stream are mutually exclusive")
    if options.args[1:]:
        warn_of_difference("shows no log if it gets several containers")
    return for_each(options.args, lambda prefix: _show(client, options, prefix), "unable to read the log(s)")


def _show(client: Client, options: Options, prefix: str) -> str:
    status = client.container_status(prefix)
    if options.reopen:
        client.call("ReopenContainerLog", api_pb2.ReopenContainerLogRequest(container_id=status.id))
        log("INFO", "Container logs reopened")
    path = _path(status, options.previous)

    def may_grow() -> bool:
        is_followed = options.follow and not options.previous
        return is_followed and client.container_status(status.id).state == api_pb2.CONTAINER_RUNNING

    try:
        _write(_lines(path, options.tail, may_grow), options)
    except FileNotFoundError as error:
        raise Failure(f'failed to try resolving symlinks in path "{path}": {error.strerror}') from None
    return ""


def _path(status: api_pb2.ContainerStatus, is_previous: bool) -> str:
    if not status.log_path:
        raise Failure("the container has not set log path")
    if not is_previous:
        return status.log_path
    if not status.metadata.attempt:
        raise Failure(f"previous terminated container {status.metadata.name} not found")
    return f"{os.path.dirname(status.log_path)}/{status.metadata.attempt - 1}.log"


def _lines(path: str, tail: int, may_grow: Callable[[], bool]) -> Iterator[bytes]:
    """Yield the lines that exist, and then new ones while the log may grow. The kubelet may rotate it meanwhile."""
    with contextlib.ExitStack() as opened:
        file = opened.enter_context(open(path, "rb"))
        is_growing = may_grow()
        yield from collections.deque(_whole_lines(file), tail) if tail >= 0 else _whole_lines(file)
        while is_growing:
            sys.stdout.flush()
            sys.stderr.flush()
            time.sleep(_FOLLOW_PERIOD_S)
            is_growing = may_grow()  # This comes before the read, so that the last lines are not lost.
            is_rotated = os.path.exists(path) and not os.path.samestat(os.stat(path), os.fstat(file.fileno()))
            yield from _whole_lines(file)
            if is_rotated:
                opened.close()
                file = opened.enter_context(open(path, "rb"))
                yield from _whole_lines(file)


def _whole_lines(file: BinaryIO) -> Iterator[bytes]:
    while (line := file.readline()).endswith(b"\n"):
        yield line
    file.seek(-len(line), os.SEEK_CUR)  # The runtime is still writing this one.


def _write(lines: Iterable[bytes], options: Options) -> None:
    since = _since(options.since) if options.since else None
    room = options.limit_bytes if options.limit_bytes >= 0 else sys.maxsize
    starts_line = True
    for line in lines:
        stamp, stream, tag, text = [*line[:-1].split(b" ", 3), b"", b"", b""][:4]
        if options.stream and stream.decode() != options.stream:
            continue
        if since is not None and _seconds(stamp.decode()) < since:
            continue
        if options.timestamps and starts_line:
            text = stamp + b" " + text
        starts_line = not tag.startswith(b"P")
        shown = (text + b"\n" if starts_line else text)[:room]
        (sys.stderr if stream == b"stderr" else sys.stdout).buffer.write(shown)
        room -= len(shown)
        if not room:
            return


def _since(text: str) -> float:
    """Return the Unix time that `--since` names as a duration, a Unix time or a date."""
    with contextlib.suppress(ValueError):
        return SYSTEM_CLOCK.wall() - flags.parse_duration(text)
    with contextlib.suppress(ValueError):
        return float(text)
    return _seconds(text)


def _seconds(stamp: str) -> float:
    try:
        return datetime.datetime.fromisoformat(stamp).timestamp()
    except ValueError:
        raise Failure(f'failed to parse value as time or duration: "{stamp}"') from None
