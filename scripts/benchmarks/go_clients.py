"""Builds and runs the client-go programs in go_client/.

The main one has 20 informers and four writers that do not retry. The one in pod_requests/ measures rates.
"""

import contextlib
import json
import os
import subprocess
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path

from harness.session import judges
from kubette.cluster.errors import CommandError
from kubette.machines import layout

SOURCE = Path(__file__).with_name("go_client")
POD_REQUESTS = SOURCE / "pod_requests"
REPORT_TIMEOUT_S = 200.0  # The program gives up on each of its two waits after 90 s, but never on a write.


@dataclass(frozen=True, slots=True)
class Report:
    """What one run of the program has seen. go_client/main.go explains the fields."""

    connections: int
    writes: int
    failures: dict[str, int]
    longest_write_s: float
    new_lists: int
    stale_s: float
    wrong: str


def build(directory: Path, source: Path = SOURCE) -> Path:
    """Build a program into `directory`. Raises CommandError."""
    go = judges.find("go")
    if go is None:
        raise CommandError(f"cannot build {source}: Go is not installed")
    program = directory / "go-client"
    environment = {**os.environ, "CGO_ENABLED": "0"}
    command = [go, "build", "-o", str(program)]
    done = subprocess.run(command, cwd=source, env=environment, capture_output=True, text=True, check=False)
    if done.returncode:
        raise CommandError(f"cannot build {source}: {done.stderr.strip()}")
    return program


class Clients:
    """Several independent processes of the program, which share a log."""

    def __init__(self, processes: Sequence[subprocess.Popen[str]], log: Path) -> None:
        self._processes = processes
        self._log = log

    def wait_ready(self) -> None:
        for process in self._processes:
            if process.stdout.readline() != "ready\n":
                raise self._failure()

    def move_to(self, address: str) -> None:
        """Send new connections to another address, because the server has died. Open connections stay."""
        for process in self._processes:
            print(address, file=process.stdin, flush=True)

    def finish(self) -> list[Report]:
        for process in self._processes:
            process.stdin.close()
        reports = []
        for process in self._processes:
            try:
                code = process.wait(REPORT_TIMEOUT_S)
            except subprocess.TimeoutExpired:
                raise CommandError(f"a request of the Go client still hangs after {REPORT_TIMEOUT_S:.0f} s") from None
            if code:
                raise self._failure()
            reports.append(Report(**json.load(process.stdout)))
        return reports

    def _failure(self) -> CommandError:
        last_lines = self._log.read_text().splitlines()[-3:]
        return CommandError("\n".join(["the Go client has failed:", *last_lines]))


@contextlib.contextmanager
def running(
    program: Path, cluster_dir: layout.Layout, address: str, count: int, interval_s: float
) -> Iterator[Clients]:
    """Yield clients whose caches have synced. The caller must be in the cluster's network."""
    command = [program, f"-kubeconfig={cluster_dir.kubeconfig}", f"-address={address}", f"-interval={interval_s}s"]
    log = program.with_suffix(".log")
    with log.open("w") as sink, contextlib.ExitStack() as stack:
        processes = []
        for _ in range(count):
            process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=sink, text=True)
            stack.enter_context(process)
            stack.callback(process.kill)
            processes.append(process)
        clients = Clients(processes, log)
        clients.wait_ready()
        yield clients
