"""The setup that `failover` and `soak` share.

It is a cluster of three control planes and a worker in its own directory, which the checker records during the faults.
"""

import asyncio
import contextlib
import os
import pickle
import shutil
import tempfile
import time
from collections.abc import Awaitable, Callable, Iterator
from pathlib import Path
from typing import Any, TypeVar

from kubette import ChaosError, Cluster, ClusterConfig, ClusterError
from kubette.client import rest
from kubette.cluster.errors import CommandError
from kubette.machines import layout
from kubette.tools.check import history, recorder, report, site, verdict

T = TypeVar("T")
NAME = "bench"
PAUSE_S = 0.2  # between two calls of a recording client: six clients make some 30 calls a second
SETTLE_S = 120.0
LOOK_S, GIVE_UP_S = 0.05, 120.0


@contextlib.contextmanager
def running(upstream: str = "", style: str = "kubeadm") -> Iterator[layout.Layout]:
    with tempfile.TemporaryDirectory(prefix="kubette-bench-") as home:
        load = os.getloadavg()[0]
        print(
            f"3 control planes, 1 worker, {os.cpu_count()} cores; load average {load:.1f} before the start; {home}",
            flush=True,
        )
        config = ClusterConfig(name=NAME, control_planes=3, workers=1, api_port=0, upstream=upstream, style=style)
        with Cluster.create(config, home=home) as cluster:
            for name, program in cluster.cluster_dir.load().foreign_programs.items():
                print(f"{name} is {program}, from {program.source}", flush=True)
            yield cluster.cluster_dir


def call_at_switch(cluster_dir: layout.Layout, function: Callable[[], T]) -> T:
    """Call a function in a child process on the cluster's switch, and return its result. Raises CommandError."""
    with tempfile.TemporaryFile() as result:

        async def work(*_: object) -> None:
            try:
                pickle.dump(await asyncio.to_thread(function), result)
            except (ChaosError, ClusterError) as error:
                raise CommandError(str(error)) from None
            result.flush()

        with site.at_switch(cluster_dir, work) as errand:
            errand.wait()
        result.seek(0)
        return pickle.load(result)


class Recording:
    """`kubette check` for as long as the block lasts."""

    def __init__(self, cluster_dir: layout.Layout) -> None:
        self._cluster_dir = cluster_dir
        self._path = cluster_dir.root / "history.jsonl"

    @contextlib.contextmanager
    def on(self) -> Iterator[None]:
        with (
            self._path.open("w") as file,
            recorder.recording(self._cluster_dir, recorder.Plan(None, SETTLE_S, PAUSE_S), file),
        ):
            yield

    def judge(self) -> bool:
        """Print the verdicts. The files needed to investigate a violation are kept after the cluster is gone."""
        with self._path.open() as file:
            recorded = history.parse(file)
        verdicts = verdict.judge(recorded)
        print(f"\n{report.text(recorded, verdicts)}", flush=True)
        if report.outcome(*verdicts) == report.HOLDS:
            return True
        kept = Path(tempfile.mkdtemp(prefix="kubette-history-"))
        shutil.copy(self._path, kept)
        for machine in self._cluster_dir.load().machines:
            with contextlib.suppress(OSError):
                shutil.copytree(self._cluster_dir.machine_root(machine.name) / "var/log/pods", kept / machine.name)
        print(f"The history and the pods' logs: {kept}")
        return False


async def until(condition: Callable[[], Awaitable[object]], what: str) -> None:
    give_up = time.monotonic() + GIVE_UP_S
    while time.monotonic() < give_up:
        with contextlib.suppress(*rest.FAILURES):
            if await condition():
                return
        await asyncio.sleep(LOOK_S)
    raise CommandError(f"not after {GIVE_UP_S:.0f} s: {what}")


def deployment(name: str, replicas: int, **pod: Any) -> dict[str, Any]:
    labels = {"app": name}
    template = {"metadata": {"labels": labels}, "spec": {"containers": [{"name": "web", "image": "nginx"}], **pod}}
    return {
        "metadata": {"name": name, "namespace": "default"},
        "spec": {"replicas": replicas, "selector": {"matchLabels": labels}, "template": template},
    }


def service(name: str, app: str) -> dict[str, Any]:
    return {
        "metadata": {"name": name, "namespace": "default"},
        "spec": {"selector": {"app": app}, "ports": [{"port": 80}]},
    }
