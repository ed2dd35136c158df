"""Our control plane and upstream's as plain processes on loopback, with the same flags; upstream's clients have their
rate limits lifted.
"""

import contextlib
import statistics
import subprocess
import tempfile
from collections import defaultdict
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path

import psutil

from benchmarks import table
from benchmarks.apiserver import audit_flags
from benchmarks.table import Row
from harness.kube_api import apiserver, current_etcd
from harness.session import judges

PROGRAMS = (judges.CURRENT_ETCD, "kube-apiserver", "kube-scheduler", "kube-controller-manager")
UNLIMITED = ("--kube-api-qps=10000", "--kube-api-burst=10000")


@dataclass(frozen=True, slots=True)
class ControlPlane:
    is_real: bool
    server: apiserver.Server
    stack: contextlib.ExitStack

    def start(self, name: str, *flags: str) -> psutil.Process:
        program = [*apiserver.real(name), *UNLIMITED] if self.is_real else apiserver.ours_of_its_release(name)
        return self.start_client(name, [*program, "--leader-elect=false", "--bind-address=127.0.0.1", *flags])

    def start_client(self, name: str, command: Sequence[str]) -> psutil.Process:
        with (self.server.directory / f"{name}.log").open("w") as log:
            process = subprocess.Popen([*command, f"--kubeconfig={self.server.kubeconfig}"], stdout=log, stderr=log)
        self.stack.callback(process.wait)
        self.stack.callback(process.kill)
        return psutil.Process(process.pid)


@contextlib.contextmanager
def running(is_real: bool, *flags: str, audits: bool = False) -> Iterator[ControlPlane]:
    """Run etcd and the API server. With `audits`, the server writes the audit log of a default cluster."""
    program, etcd = (
        (apiserver.real(), current_etcd.command()) if is_real else (apiserver.ours_of_its_release(), apiserver.OURS)
    )
    with contextlib.ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="kubette-bench-")))
        if audits:
            flags = (*flags, *audit_flags(folder))
        server = stack.enter_context(apiserver.running(folder, flags, etcd_program=etcd, program=program))
        stack.callback(server.process.kill)
        yield ControlPlane(is_real, server, stack)


def cpu_s(process: psutil.Process) -> float:
    return sum(process.cpu_times()[:2])


def compare(
    title: str, figures_of: Callable[[bool], Sequence[tuple[Row, float]]], needs: Sequence[str] = PROGRAMS
) -> None:
    """Print the median of each row, ours beside upstream's."""
    missing = judges.missing(*needs)
    real = missing or apiserver.REAL_RELEASE
    if judges.CURRENT_ETCD in needs and not missing:
        real += f", {current_etcd.title()}"
    print(f"{title}; ours beside the real one ({real}), {psutil.cpu_count()} cores\n", flush=True)
    sides = {"ours": _medians(figures_of(False))}
    if not missing:
        sides["real"] = _medians(figures_of(True))
    table.show_sides(sides)


def _medians(figures: Sequence[tuple[Row, float]]) -> dict[Row, float]:
    seen: dict[Row, list[float]] = defaultdict(list)
    for row, value in figures:
        seen[row].append(value)
    return {row: statistics.median(values) for row, values in seen.items()}
