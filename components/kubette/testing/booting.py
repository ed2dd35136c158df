"""What children of the keeper do: prepare a state, boot a copy of it, remove a cluster."""

import dataclasses
import io
import math
import os
import signal
from collections.abc import Sequence
from pathlib import Path

from kubette.cli import down, up
from kubette.cluster import cluster_copy, host_checks
from kubette.cluster.errors import CommandError
from kubette.cluster.progress import Progress
from kubette.cluster.provision import hollow_nodes, leader_leases
from kubette.machines import client, clocks, layout, processes, spec
from kubette.testing import prepared, serving
from kubette.testing.api import Api
from kubette.testing.errors import ClusterError


def start(place: layout.Layout, flags: Sequence[str], states: prepared.States) -> None:
    """A fresh cluster by the flags of `kubette up`."""
    options = up.flags().parse(flags)
    wanted = up.adjusted(up.planned(options), options)
    hollow = hollow_nodes.read(place, wanted, options.hollow_config)
    up.check_host(wanted)
    # What a cluster may reach is decided at each start.
    sealed = dataclasses.replace(wanted, offline=True, way_out="auto", host_ports=())
    for is_last_try in (False, True):
        with states.of(sealed, hollow.file) as state:
            if is_last_try or not state.exists():
                prepared.discard(state)
                _prepare(place, dataclasses.replace(sealed, name=place.root.name), hollow, state)
                is_last_try = True
        try:
            with states.of(sealed, hollow.file) as state:
                place.root.mkdir(mode=0o700)
                copied = cluster_copy.copy(state, place)
            _boot(place, dataclasses.replace(copied, offline=wanted.offline, way_out=wanted.way_out, host_ports=wanted.host_ports), hollow)
            serving.wait(Api(place.kubeconfig), _started(place))
            return
        except (ClusterError, CommandError, spec.SpecError):
            # A state of an earlier run may be damaged: the computer lost power, or a cache of CI has restored it in part.
            remove(place)
            if is_last_try:
                raise


def start_copy(source: layout.Layout, place: layout.Layout) -> None:
    """`kubette fork`."""
    place.root.mkdir(mode=0o700)
    cluster = cluster_copy.copy(source, place)
    _boot(place, cluster, hollow_nodes.read(place, cluster, ""))
    serving.wait(Api(place.kubeconfig), _started(place))


def stop(place: layout.Layout) -> None:
    try:
        down.stop(place, timeout_s=0.0)
    except client.ControlError:
        if place.is_running():  # else it has ended by itself meanwhile
            raise


def remove(place: layout.Layout) -> None:
    if place.root.exists():
        stop(place)
        down.remove_tree(place)


def _boot(place: layout.Layout, cluster: spec.Cluster, hollow: hollow_nodes.Wanted) -> None:
    api_socket = host_checks.reserve_any_port()
    cluster = dataclasses.replace(cluster, api_port=api_socket.getsockname()[1])
    up.boot(place, cluster, hollow, api_socket, Progress(io.StringIO()), purge_on_failure=False)


def _started(place: layout.Layout) -> float:
    with client.Control(place) as control:
        return min(clocks.read(place, machine["name"]).wall_at(machine["startedAt"]) for machine in control.status()["machines"])


def _prepare(place: layout.Layout, cluster: spec.Cluster, hollow: hollow_nodes.Wanted, state: layout.Layout) -> None:
    """A new cluster is made at `place`, left so that a boot has nothing to wait for, and moved to `state`."""
    place.root.mkdir(mode=0o700)
    try:
        _boot(place, cluster, hollow)
        api = Api(place.kubeconfig)
        serving.wait_rolled_out(api)
        serving.wait(api, _started(place))
        _stop_leaders(place)
        leader_leases.release(place.kubeconfig, {machine.name: math.inf for machine in cluster.machines})
        stop(place)
        place.root.rename(state.root)
    finally:
        remove(place)


def _stop_leaders(place: layout.Layout) -> None:
    """And all who would take a lease that is free."""
    with client.Control(place) as control:
        machines = control.status()["machines"]
    for pid in (pid for machine in machines for pid in processes.of_machine(machine["pid"])):
        try:
            if Path(f"/proc/{pid}/comm").read_text().strip() in [name[:15] for name in leader_leases.NAMES]:
                os.kill(pid, signal.SIGSTOP)
        except (FileNotFoundError, ProcessLookupError):
            continue
