"""The directory through which the launcher's processes for one command find each other."""

import contextlib
import fcntl
import os
import select
import shutil
import signal
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import IO

from kubette.stdx import polling

START_TIMEOUT_S = 60
HEARTBEAT_S = 2.0
_LATE_START_S = 10.0
_PIPES = ("requests", "answer")
_WATCHER_LOCK = "watcher.lock"
_LINES_BYTES_MAX = 1 << 16


def _root() -> Path:
    """Return the sessions' directory, in the volume because images pass through it. No cluster can have its name."""
    return Path(os.environ["KUBETTE_HOME"], ".launcher")


class Session:
    """Both `run` and `requests` may come first. `run` keeps the file `group` locked, with its process group in it."""

    def __init__(self, name: str) -> None:
        self.directory = _root() / name

    def _create(self) -> None:
        self.directory.mkdir(parents=True, exist_ok=True, mode=0o700)
        for name in _PIPES:
            with contextlib.suppress(FileExistsError):
                os.mkfifo(self.directory / name)

    def _open_requests(self, flags: int) -> int:
        """Wait for the other end of the pipe. If it never comes, the alarm ends this process."""
        signal.alarm(START_TIMEOUT_S)
        descriptor = os.open(self.directory / "requests", flags)
        signal.alarm(0)
        return descriptor

    @contextlib.contextmanager
    def running(self) -> Iterator[IO[str]]:
        """Yield the pipe for requests. The launcher stops listening when it is closed."""
        self._create()
        if os.getpgrp() == 0:  # Without a terminal, crun leaves us in a group of its own, outside the container.
            os.setsid()
        with (self.directory / "group").open("w") as group:
            fcntl.flock(group, fcntl.LOCK_EX)
            print(os.getpgrp(), file=group, flush=True)
            with open(self._open_requests(os.O_WRONLY), "w") as requests:
                yield requests

    @contextlib.contextmanager
    def watching(self) -> Iterator[None]:
        """Keep the launcher listening, but do not count as a running command, which would keep the container."""
        self._create()
        with open(self._open_requests(os.O_WRONLY), "w"):
            yield

    def end(self) -> None:
        """Stop counting as a running command."""
        (self.directory / "group").unlink()

    def print_requests(self) -> None:
        self._create()
        requests = self._open_requests(os.O_RDONLY)
        while True:
            is_readable = select.select([requests], [], [], HEARTBEAT_S)[0]
            lines = os.read(requests, _LINES_BYTES_MAX) if is_readable else b"heartbeat\n"
            if not lines:
                break
            os.write(sys.stdout.fileno(), lines)
        for path in self.directory.iterdir():
            path.unlink()
        self.directory.rmdir()

    def receive(self, name: str) -> None:
        """Copy the input to an archive, or to the pipe for answers if the command still waits for one."""
        with contextlib.suppress(OSError):
            descriptor = os.open(self.directory / name, os.O_WRONLY | os.O_CREAT | os.O_NONBLOCK, 0o600)
            os.set_blocking(descriptor, True)
            with open(descriptor, "wb") as target:
                shutil.copyfileobj(sys.stdin.buffer, target)
            return
        sys.exit(f"cannot write to {self.directory}; the container's disk may be full")

    def send_signal(self, which: signal.Signals) -> None:
        """Signal the command's process group, as a terminal does. The command may be about to start, or over."""
        group = self.directory / "group"
        with contextlib.suppress(OSError, ValueError):
            polling.wait_for(lambda: not self.directory.exists() or _is_locked(group), _LATE_START_S)
            if _is_locked(group):
                os.killpg(int(group.read_text()), which)
            else:  # The engine could not start the command, and `print_requests` still waits for it.
                os.close(os.open(self.directory / "requests", os.O_WRONLY | os.O_NONBLOCK))


def is_any_running() -> bool:
    return any(map(_is_locked, _root().glob("*/group")))


def is_any_watching() -> bool:
    return _is_locked(_root() / _WATCHER_LOCK)


def maybe_become_watcher() -> bool:
    """Take the watcher's lock for the rest of this process's life, unless another process has it."""
    descriptor = os.open(_root() / _WATCHER_LOCK, os.O_WRONLY | os.O_CREAT, 0o600)
    try:
        fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError:
        os.close(descriptor)
        return False
    return True


def _is_locked(path: Path) -> bool:
    try:
        with path.open() as file:
            fcntl.flock(file, fcntl.LOCK_SH | fcntl.LOCK_NB)
    except BlockingIOError:
        return True
    except FileNotFoundError:
        return False
    return False
