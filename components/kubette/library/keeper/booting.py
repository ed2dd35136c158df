"""What children of the daemon do: prepare a state, boot a fork of it, roll it back, and remove a cluster."""

import contextlib
import dataclasses
import io
import math
import os
import signal
from collections.abc import Sequence

from kubette.cluster import config as cluster_config
from kubette.cluster import lifecycle, unmet
from kubette.cluster.config import ANY_PORT, ClusterConfig
from kubette.cluster.errors import ClusterError
from kubette.cluster.operations import session
from kubette.cluster.progress import Progress
from kubette.cluster.provision import hollow_nodes, leader_leases
from kubette.kernel import proc_stat
from kubette.library import rollbacks, serving
from kubette.library.api import Api
from kubette.library.keeper import prepared
from kubette.machines import layout, spec
from kubette.machines.host import ownership
from kubette.machines.isolation import processes
from kubette.tools import host_view
from kubette.tools.addons import commands as addons
from kubette.tools.checkpoints import in_place, recording
from kubette.tools.snapshots import backup

_FRESH = ".fresh.json"  # No checkpoint can have this name.


def start(cluster_dir: layout.Layout, config: ClusterConfig, states: prepared.States) -> None:
    """Boot a fresh cluster in `cluster_dir`, as a fork of the prepared state for its configuration."""
    if config.from_:
        # A prepared state would outlive the run with the original's Secrets in it. An import is as quick as a boot.
        _create(cluster_dir, config)
        return
    wanted = lifecycle.resolve(cluster_config.plan(config), config.to_dict())
    hollow = hollow_nodes.read(cluster_dir, wanted, config.hollow_config)
    # What a cluster may reach is decided at each start, so one state serves all network settings.
    sealed = dataclasses.replace(config, offline=True, egress="auto", host_ports=(), host_login=False)
    changes = {"api_port": ANY_PORT, "offline": wanted.offline, "host_ports": wanted.host_ports}
    changes["host_login"] = wanted.host_login
    if not wanted.offline:
        changes["egress"] = wanted.egress
    # The programs' checksums are part of the shape, so a new build gets a new state.
    programs = lifecycle.with_upstream_programs(wanted, config, _silent()).upstream_programs
    shape = dataclasses.replace(cluster_config.plan(sealed), upstream_programs=programs)
    for is_last_try in (False, True):
        with states.of(shape, hollow.file) as state:
            if is_last_try or not state.exists():
                prepared.discard(state)
                _prepare(cluster_dir, sealed, state)
                is_last_try = True
        try:
            lifecycle.fork(state, cluster_dir, changes, _silent(), source_lock=states.of(shape, hollow.file))
            _wait_serving(cluster_dir)
            break
        except ClusterError:
            # The state of an earlier run may be damaged by a power cut, or by a CI cache that restored part of it.
            remove(cluster_dir)
            if is_last_try:
                raise
    unmet.check_running(cluster_dir)


def start_fork(source: layout.Layout, cluster_dir: layout.Layout) -> None:
    """Boot a fork of a test's cluster."""
    lifecycle.fork(source, cluster_dir, {"api_port": ANY_PORT}, _silent())
    addons.adapt_to_fork(cluster_dir)
    _wait_serving(cluster_dir, may_stall=True)


def _wait_serving(cluster_dir: layout.Layout, may_stall: bool = False) -> None:
    with_services = serving.has_services(cluster_dir.load())
    since = serving.booted_at(cluster_dir)
    leaders = serving.electing(cluster_dir)
    serving.wait(Api(cluster_dir.kubeconfig), since, with_services, leaders, cluster_dir if may_stall else None)


def remember(cluster_dir: layout.Layout) -> None:
    """Record the state of a fresh cluster. Its disks need no copy, because the prepared state has them."""
    cluster_dir.checkpoints.mkdir(mode=0o700, exist_ok=True)
    # Without a baseline the cluster merely cannot be used a second time.
    with contextlib.suppress(ClusterError):
        recording.record(cluster_dir, cluster_dir.checkpoints / _FRESH, ())


def refresh(cluster_dir: layout.Layout) -> str:
    """Make a used cluster as it was at `remember`. Return why that was impossible, or nothing."""
    with session.locked(cluster_dir, _silent()) as current:
        if current.interrupted:
            return f"{current.interrupted[-1]} was interrupted"
        if reason := in_place.attempt(cluster_dir, cluster_dir.checkpoints / _FRESH, checks_first=False):
            return reason
        for leftover in (*cluster_dir.checkpoints.glob("[!.]*"), backup.folder(cluster_dir)):
            ownership.remove(leftover)
    return ""


def roll_back(cluster_dir: layout.Layout, name: str, programs: Sequence[int], reboot: bool) -> str:
    return rollbacks.roll_back(cluster_dir, name, programs, reboot, _silent())


def stop(cluster_dir: layout.Layout) -> None:
    lifecycle.stop(cluster_dir, timeout_s=0.0)


def remove(cluster_dir: layout.Layout) -> None:
    lifecycle.delete(cluster_dir)


def _silent() -> Progress:
    return Progress(io.StringIO())


def _create(cluster_dir: layout.Layout, config: ClusterConfig) -> spec.Cluster:
    return lifecycle.create(dataclasses.replace(config, name=cluster_dir.root.name, api_port=ANY_PORT), _silent())


def _prepare(cluster_dir: layout.Layout, config: ClusterConfig, state: layout.Layout) -> None:
    """Create a cluster, stop it so that its next boot has nothing to wait for, and move it to `state`."""
    try:
        cluster = _create(cluster_dir, config)
        serving.wait_rolled_out(Api(cluster_dir.kubeconfig))
        _wait_serving(cluster_dir)
        _stop_leaders(cluster_dir)
        leader_leases.release(cluster_dir.kubeconfig, {machine.name: math.inf for machine in cluster.machines})
        stop(cluster_dir)
        cluster_dir.root.rename(state.root)
    finally:
        remove(cluster_dir)


def _stop_leaders(cluster_dir: layout.Layout) -> None:
    """Freeze the leaders, and all candidates that would take a free lease."""
    machines = host_view.status(cluster_dir)["machines"]
    for pid in (pid for machine in machines for pid in processes.of_machine(machine["pid"])):
        try:
            stat = proc_stat.read(pid)
            if stat and stat.name in [name[:15] for name in leader_leases.NAMES]:
                os.kill(pid, signal.SIGSTOP)
        except ProcessLookupError:
            continue
