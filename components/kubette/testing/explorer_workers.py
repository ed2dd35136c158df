"""Further workers for the exploration of a test. Each is another pytest process, with its own fixtures and cluster.

The process gets the user's arguments, and `--kubette-lane=DESCRIPTOR:TEST`. It reads jobs from that descriptor, and
writes their outcomes to it.
"""

import contextlib
import multiprocessing
import os
import signal
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from multiprocessing.connection import Connection
from pathlib import Path

import pytest

from kubette.explorer.running import known_secrets, logs, memory
from kubette.explorer.running.orders import Job, Outcome
from kubette.explorer.running.script import last_lines
from kubette.explorer.running.workers import Worker
from kubette.library.process_tree import ProcessTree

TEARDOWN_S = 120.0


def must_run_alone(config: pytest.Config) -> bool:
    """Return whether to do without further workers. xdist already uses the cores, and a debugger needs the terminal."""
    return hasattr(config, "workerinput") or bool(config.getoption("usepdb", False) or config.getoption("trace", False))


class _Process:
    def __init__(self, process: subprocess.Popen[bytes], connection: Connection, output: Path) -> None:
        self._process = process
        self._connection = connection
        self._output = output
        self._is_interrupted = False

    def run(self, job: Job) -> Outcome:
        try:
            self._connection.send(job)
            outcome: Outcome = self._connection.recv()
            known_secrets.values().update(self._connection.recv())
        except (EOFError, OSError):
            return Outcome(error=f"another pytest process has ended: {last_lines(logs.tail(self._output))}")
        return outcome

    def interrupt(self) -> None:
        if not self._is_interrupted:  # A second interruption would cut the teardown of its fixtures short.
            self._is_interrupted = True
            self._process.send_signal(signal.SIGINT)


@contextlib.contextmanager
def opened(item: pytest.Item) -> Iterator[Worker]:
    """Start a pytest process that performs runs of this test."""
    config = item.config
    ours, theirs = multiprocessing.Pipe()
    with tempfile.TemporaryDirectory(prefix="kubette-lane-") as scratch, ours:
        output = Path(scratch, "output.txt")
        arguments = [*config.invocation_params.args, *_own_files(config, scratch)]
        arguments.append(f"--kubette-lane={theirs.fileno()}:{item.nodeid}")
        with theirs, open(output, "wb") as out:
            process = ProcessTree(
                [sys.executable, *_like_this_process(), "-m", "pytest", *arguments],
                stdin=subprocess.DEVNULL,
                stdout=out,
                stderr=out,
                cwd=config.invocation_params.dir,
                env={**os.environ, memory.SALT_VARIABLE: memory.salt()},
                pass_fds=[theirs.fileno()],
                process_group=0,
            )
        try:
            yield _Process(process, ours, output)
        finally:
            ours.close()
            with process, contextlib.suppress(subprocess.TimeoutExpired):
                process.wait(TEARDOWN_S)


def _like_this_process() -> list[str]:
    """Return the flags that give a new interpreter the same path of modules.

    `python -m pytest` puts the working directory on the path of modules, and the command `pytest` does not.
    """
    return [] if Path(sys.argv[0]).name == "__main__.py" else ["-P"]


def _own_files(config: pytest.Config, scratch: str) -> list[str]:
    """Return the arguments that keep the process away from what this one writes. pytest empties its --basetemp."""
    arguments = [f"--basetemp={scratch}/tmp"]
    if config.pluginmanager.has_plugin("cacheprovider"):
        arguments.append(f"--override-ini=cache_dir={scratch}/cache")
    if config.getoption("xmlpath", None):
        arguments.append(f"--junit-xml={scratch}/junit.xml")
    if config.getoption("log_file", None) or config.getini("log_file"):
        arguments.append(f"--log-file={scratch}/log.txt")
    if config.getoption("cov_source", None):
        arguments.append("--no-cov")
    if config.pluginmanager.has_plugin("xdist"):
        arguments.append("--numprocesses=0")
    return arguments


def is_for(lane: str, item: pytest.Item) -> bool:
    return lane.partition(":")[2] == item.nodeid


def serve(lane: str, local: Worker) -> None:
    """Perform jobs until the other process has no more."""
    signal.signal(signal.SIGINT, signal.default_int_handler)  # A shell starts background jobs with it ignored.
    with Connection(int(lane.partition(":")[0])) as connection, contextlib.suppress(EOFError, ConnectionError):
        while True:
            connection.send(local.run(connection.recv()))
            connection.send(known_secrets.values())
