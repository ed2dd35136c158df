"""Applies breakages to new clusters, and saves what each looked like.

Breakages that cannot disturb each other run at the same time. Each worker takes a share of those that hit a node, and
those that take the API away have a cluster of their own.
"""

import dataclasses
import functools
import importlib
import json
import os
import sys
import traceback
from collections.abc import Callable, Iterable, Sequence
from pathlib import Path

from judging.breakages import API, PATCHES, UNITS, Breakage, share_files
from judging.broken_machine import NODE_GRACE_S, BrokenMachine
from judging.symptoms import Symptoms
from kubette import Cluster, ClusterConfig, ClusterError
from kubette.component_base.installation import programs
from kubette.stdx import forking

WORKERS_MAX = 4
_QUICK_KUBELET = {
    "kind": "KubeletConfiguration",
    "nodeLeaseDurationSeconds": 8,
    "nodeStatusUpdateFrequency": "2s",
    "nodeStatusReportFrequency": "5m",
    "fileCheckFrequency": "5s",
}


@dataclasses.dataclass(frozen=True, slots=True)
class Side:
    """One kind of cluster, and the directory of its observations. kubette's side has upstream's as its `judge`."""

    config: ClusterConfig
    directory: Path
    judge: "Side | None" = None

    def path(self, breakage: Breakage) -> Path:
        return self.directory / f"{breakage.name}.json"

    def saved(self, breakage: Breakage) -> Symptoms | None:
        try:
            seen = Symptoms(**json.loads(self.path(breakage).read_text()))
        except (FileNotFoundError, ValueError):
            return None
        return seen if seen.recipe == breakage.recipe else None


def observe(side: Side, breakages: Sequence[Breakage]) -> None:
    """Save the symptoms of each breakage. One that could not be applied has none afterwards."""
    side.directory.mkdir(parents=True, exist_ok=True)
    for breakage in breakages:
        side.path(breakage).unlink(missing_ok=True)
    for name in ("crictl", "systemctl", "journalctl", "etcdctl"):  # Each look forks, and would import them again.
        importlib.import_module(programs.PROGRAMS[name].partition(":")[0])
    of_api = _hitting(breakages, *API)
    others = [each for each in breakages if each not in of_api]
    _run_together(functools.partial(_run_cluster, side, share) for share in (of_api, others) if share)


def _hitting(breakages: Sequence[Breakage], *targets: str) -> list[Breakage]:
    return [each for each in breakages if each.target in targets]


def _run_cluster(side: Side, breakages: Sequence[Breakage]) -> None:
    of_nodes = _hitting(breakages, *UNITS)
    count = min(WORKERS_MAX, len(of_nodes))
    with Cluster.create(_config(side.config, count, loses_api=breakages[0].target in API)) as cluster:
        _prepare(cluster)
        control_plane, *workers = cluster.machines
        shares = {name: of_nodes[index::count] for index, name in enumerate(workers)}
        shares[control_plane] = _hitting(breakages, "kube-proxy") + _hitting(breakages, "kube-scheduler")
        _run_together(functools.partial(_run_in_turn, side, cluster, *share) for share in shares.items())
        # Until here, the controller manager had to mark the broken nodes.
        for name in workers:
            cluster.machines[name].kill()
        _run_in_turn(side, cluster, control_plane, _hitting(breakages, "kube-controller-manager", *API))


def _config(base: ClusterConfig, workers: int, loses_api: bool) -> ClusterConfig:
    """Shorten the waits, in the same way for both sides."""
    # Whether a node is marked just after an outage of the API would be a matter of chance.
    grace = "1h" if loses_api else f"{NODE_GRACE_S}s"
    manager = {"node-monitor-grace-period": grace, "node-monitor-period": "1s"}
    manager["unhealthy-zone-threshold"] = "1"  # The workers are broken together, but each stands for a single failure.
    return dataclasses.replace(
        base,
        workers=workers,
        offline=True,
        extra_args={"kube-controller-manager": manager},
        kubeadm_patches=[_QUICK_KUBELET, *PATCHES],
    )


def _prepare(cluster: Cluster) -> None:
    """Give each machine the files that the scripts use, and a pod whose log kubectl can ask for."""
    share_files(cluster.machines["controlplane"].root, [machine.root for machine in cluster.machines.values()])
    for name in cluster.machines:
        BrokenMachine(cluster, name).shell("new_pod witness")
    # A leader may or may not lose its lease in an outage, or on a busy host. Its own breakages bring the election back.
    for target in ("kube-scheduler", "kube-controller-manager"):
        BrokenMachine(cluster, "controlplane").replace_pod(target, "flag --leader-elect=false")
    cluster.kubectl("wait", "pods", "--all", "--for=condition=Ready", "--timeout=100s")


def _run_in_turn(side: Side, cluster: Cluster, name: str, breakages: Sequence[Breakage]) -> None:
    machine = BrokenMachine(cluster, name)
    for breakage in breakages:
        try:
            machine.apply(breakage)
        except ChildProcessError as error:
            print(f"{breakage.name}: {error}", file=sys.stderr, flush=True)
        else:
            seen = machine.wait_symptoms(breakage, side.judge.saved(breakage) if side.judge else None)
            if side.judge:
                seen = machine.with_findings(seen)
            side.path(breakage).write_text(json.dumps(dataclasses.asdict(seen), indent=1))
            print(f"Observed {breakage.name} on {side.directory.name}.", file=sys.stderr, flush=True)
        machine.repair(breakage)


def _run_together(jobs: Iterable[Callable[[], None]]) -> None:
    children = [forking.start(functools.partial(_run_reporting, job)) for job in jobs]
    try:
        while children:
            os.waitpid(children[-1], 0)
            children.pop()
    finally:  # Ctrl-C reaches the children too, and they need time to delete their clusters.
        for child in children:
            os.waitpid(child, 0)


def _run_reporting(job: Callable[[], None]) -> None:
    try:
        job()
    except (ClusterError, ChildProcessError) as error:
        print(error, file=sys.stderr, flush=True)
    except Exception:  # A forked child would otherwise exit silently.
        traceback.print_exc()
