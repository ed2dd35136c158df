"""Runs the installation's programs, so that none outlives it."""

import contextlib
import os
import subprocess
import sys
import tempfile
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any


@contextlib.contextmanager
def started(command: Sequence[str | Path], **options: Any) -> Iterator[subprocess.Popen[bytes]]:
    """Start a program, and wait for it after the block. If the block or that wait is interrupted, end the program."""
    with subprocess.Popen(command, **options) as child:
        try:
            yield child
            child.wait()
        finally:
            child.terminate()
            child.wait()


def run_aloud(command: Sequence[str | Path], environment: Mapping[str, str]) -> int:
    """Run a program with its output on stderr, and return its exit code. It may ask for a password."""
    with started(command, env=environment, stdout=subprocess.PIPE, stderr=subprocess.STDOUT) as child:
        # On a terminal, the line of the running step has no end yet.
        opening = b"\n" if sys.stderr.isatty() else b""
        while output := child.stdout.read1():
            sys.stderr.buffer.write(opening + output)
            sys.stderr.buffer.flush()
            opening = b""
    return child.returncode


@contextlib.contextmanager
def compiling(modules: Sequence[Path], processes: int) -> Iterator[None]:
    """Compile modules while the block runs, and wait for that afterwards. Those with current bytecode are skipped.

    compileall can start workers itself, but they need /dev/shm, and they stay behind if it is killed.
    """
    by_size = sorted(modules, key=os.path.getsize)
    with contextlib.ExitStack() as workers:
        for index in range(processes):
            with tempfile.TemporaryFile() as share:
                share.writelines(os.fsencode(module) + b"\n" for module in by_size[index::processes])
                share.seek(0)
                # Like pip, this is silent about a file that is not meant for this Python.
                command = [sys.executable, "-P", "-W", "ignore", "-m", "compileall", "-qq", "-i", "-"]
                workers.enter_context(started(command, stdin=share, stderr=subprocess.DEVNULL))
        yield
