"""A reader's shell, into which a test types the commands of a document."""

import contextlib
import os
import re
import select
import signal
import subprocess
import sys
import time
from collections.abc import Iterator, Mapping
from pathlib import Path

import psutil
import pytest

from harness.clusters.cluster import COMMAND_TIMEOUT_S, KUBETTE
from harness.documents.documentation import ROOT, Step, console_blocks, missing_line, steps_of_block
from kubette.machines import layout

BASH = ("bash", "--norc")
ZSH = ("zsh", "--no-rcs")
TIMEOUT_S = 400.0
COLD_BUILD_TIMEOUT_S = 1500.0  # for the guides that compile controller-runtime
_END = "=== end of command"
_ENDED = re.compile(rf"^{_END} (\d+)\n".encode(), re.MULTILINE)


class Shell:
    """One shell at the top of a checkout. A command that takes longer than `timeout_s` fails the test."""

    def __init__(
        self,
        environment: Mapping[str, str],
        program: tuple[str, ...] = BASH,
        checkout: Path = ROOT,
        timeout_s: float = TIMEOUT_S,
    ) -> None:
        self.timeout_s = timeout_s
        self._unread = b""
        self._process = subprocess.Popen(
            program,
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            bufsize=0,
            env=dict(environment),
            cwd=checkout,
            start_new_session=True,
        )

    def __enter__(self) -> "Shell":
        return self

    def __exit__(self, *_: object) -> None:
        """End the shell and its commands. Some have left its process group, and others have lost their parent."""
        descendants = psutil.Process(self._process.pid).children(recursive=True)
        os.killpg(self._process.pid, signal.SIGKILL)
        for process in descendants:
            with contextlib.suppress(psutil.NoSuchProcess):
                process.kill()
        self._process.stdin.close()
        self._process.stdout.close()
        self._process.wait()

    def run(self, command: str) -> tuple[int, str]:
        """Return the command's exit code and what it printed."""
        self._process.stdin.write(f"{{\n{command}\n}} </dev/null 2>&1\ncode=$?; echo; echo '{_END}' $code\n".encode())
        deadline = time.monotonic() + self.timeout_s
        while not (end := _ENDED.search(self._unread)):
            left_s = deadline - time.monotonic()
            if left_s <= 0 or not select.select([self._process.stdout], [], [], left_s)[0]:
                self._fail(f"the command did not end within {self.timeout_s:g} s: {command}")
            chunk = self._process.stdout.read(1 << 16)
            if not chunk:
                self._fail(f"the shell ended in: {command}")
            self._unread += chunk
        printed = self._unread[: end.start()]
        self._unread = self._unread[end.end() :]
        return int(end[1]), printed.decode(errors="replace")

    def _fail(self, reason: str) -> None:
        # An AssertionError would let `eventually` type the next command into a shell that cannot run it.
        pytest.fail(f"{reason}\n{self._unread.decode(errors='replace')}")

    def type(self, step: Step) -> None:
        """Run a step, and check its exit code and its output."""
        code, printed = self.run(step.on_host)
        assert code == step.exit_code, f"{step.command}: exit code {code}\n{printed}"
        line = missing_line(step, printed)
        assert not line, f"{step.command}: not printed: {line}\n{printed}"


@contextlib.contextmanager
def leaving_no_cluster(environment: Mapping[str, str]) -> Iterator[None]:
    """Purge all clusters of the environment's home after the block. This needs no shell, because that may hang."""
    try:
        yield
    finally:
        for cluster_dir in layout.clusters(Path(environment["KUBETTE_HOME"])):
            purge = [KUBETTE, "down", f"--name={cluster_dir.root.name}", "--purge"]
            subprocess.run(purge, env=environment, timeout=COMMAND_TIMEOUT_S, check=False)


def path_before_installation() -> str:
    """Return the PATH of a new reader, which lacks kubette's environment even if the tests were started from it."""
    ours = Path(sys.executable).parent
    return os.pathsep.join(entry for entry in os.get_exec_path() if Path(entry) != ours)


def type_first_steps(environment: Mapping[str, str], api_port: int) -> None:
    """Type the README's first block, and check its output."""
    with Shell(environment) as shell:
        for step in steps_of_block(next(console_blocks("README.md"))):
            # The default port may belong to a cluster of the user's own.
            step.command = step.command.replace("scripts/up", f"scripts/up --api-port={api_port}")
            shell.type(step)
