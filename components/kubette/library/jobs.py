"""The functions that run in a `worker` process. Each imports what it needs, so that a small job starts quickly."""

import math
import os
import subprocess
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

from kubette.cluster.config import ClusterConfig
from kubette.cluster.errors import ClusterError, ConfigError
from kubette.cluster.machine_config import MachineConfig
from kubette.cluster.progress import Progress
from kubette.machines import layout

SERVING_PHASE = "Waiting for controllers, kube-proxy and DNS"


def create(config: ClusterConfig, retain: bool, is_temporary: bool, progress: Progress) -> None:
    from kubette.cluster import images, lifecycle, unmet
    from kubette.library import serving
    from kubette.library.api import Api

    cluster = lifecycle.create(config, progress, retain=retain)
    cluster_dir = layout.of(cluster.name)
    try:
        if is_temporary:
            images.mark_temporary(cluster_dir, cluster.name)
        unmet.check_running(cluster_dir)
        if cluster.abilities.is_installed_by_kubette:
            with progress.phase(SERVING_PHASE):
                api = Api(cluster_dir.kubeconfig)
                serving.wait_rolled_out(api)
                serving.wait(
                    api,
                    since=0.0,
                    with_services=serving.has_services(cluster),
                    leaders=serving.electing(cluster_dir),
                )
    except BaseException:
        if retain:
            lifecycle.stop(cluster_dir)
        else:
            lifecycle.delete(cluster_dir)
        raise


def start(cluster_dir: layout.Layout, changes: Mapping[str, Any], progress: Progress) -> None:
    from kubette.cluster import lifecycle, unmet

    unmet.check_still_true(cluster_dir, changes)
    lifecycle.start(cluster_dir, changes, progress)
    unmet.check_running(cluster_dir)


def stop(cluster_dir: layout.Layout, progress: Progress) -> None:
    from kubette.cluster import lifecycle

    lifecycle.stop(cluster_dir, progress=progress)


def abandon(cluster_dir: layout.Layout, lose_data: bool, force: bool, progress: Progress) -> None:
    from kubette.cluster import lifecycle

    losses = []

    def confirm(loss: str) -> bool:
        losses.append(loss)
        return lose_data

    if not lifecycle.abandon(cluster_dir, progress, confirm, force):
        raise ClusterError(f"{losses[-1]}; pass lose_data=True to go on")


def fork(
    source: layout.Layout,
    cluster_dir: layout.Layout,
    changes: Mapping[str, Any],
    is_temporary: bool,
    progress: Progress,
) -> None:
    from kubette.cluster import images, lifecycle
    from kubette.tools.addons import commands as addons

    try:
        lifecycle.fork(source, cluster_dir, changes, progress)
        addons.adapt_to_fork(cluster_dir)
    finally:  # A fork that is not ready stays too.
        if is_temporary and cluster_dir.exists():
            images.mark_temporary(cluster_dir, cluster_dir.root.name)


def checkpoint(cluster_dir: layout.Layout, name: str | None, programs: Sequence[int], progress: Progress) -> str:
    from kubette.tools.checkpoints import taking

    return taking.take(cluster_dir, name, programs, progress)


def delete_checkpoint(cluster_dir: layout.Layout, name: str, progress: Progress) -> None:
    from kubette.tools.checkpoints import taking

    taking.delete(cluster_dir, name, progress)


def roll_back(cluster_dir: layout.Layout, name: str, programs: Sequence[int], reboot: bool, progress: Progress) -> str:
    from kubette.library import rollbacks

    return rollbacks.roll_back(cluster_dir, name, programs, reboot, progress)


def renew_baseline(cluster_dir: layout.Layout, name: str, programs: Sequence[int], progress: Progress) -> None:
    from kubette.library import rollbacks

    rollbacks.renew_baseline(cluster_dir, name, programs, progress)


def delete(cluster_dir: layout.Layout, progress: Progress) -> None:
    from kubette.cluster import images, lifecycle
    from kubette.cluster.access import kubeconfig_file

    lifecycle.delete(cluster_dir, progress, kubeconfig_file.all_paths(dict(os.environ)))
    images.release(cluster_dir.root.name)


def load(cluster_dir: layout.Layout, source: Path, tag: str | None, progress: Progress) -> list[str]:
    from kubette.cluster import images
    from kubette.oci import reference

    try:
        name = reference.parse(tag) if tag else None
    except reference.InvalidReference as error:
        raise ConfigError(f'invalid tag "{tag}": {error}') from None
    names = []
    for image in images.load(cluster_dir, source, name, progress=progress):
        names += image.names
        for warning in image.warnings:
            progress.say(f"Warning: {warning}")
    return names


def export(cluster_dir: layout.Layout, directory: Path, progress: Progress, has_data: bool = False) -> str:
    from kubette.tools.export import export

    return export.export(cluster_dir, directory, progress, has_data)


def add_machine(cluster_dir: layout.Layout, wanted: MachineConfig, progress: Progress) -> str:
    from kubette.cluster import lifecycle

    return lifecycle.add_machine(cluster_dir, wanted, progress).name


def remove_machine(cluster_dir: layout.Layout, name: str, timeout_s: float, force: bool, progress: Progress) -> None:
    from kubette.cluster import lifecycle

    lifecycle.remove_machine(cluster_dir, name, progress, timeout_s, force)


def swap(cluster_dir: layout.Layout, component: str, path: Path | None, timeout_s: float, progress: Progress) -> None:
    from kubette.tools.swap import rollout

    rollout.swap(cluster_dir, component, path, progress, timeout_s)


def switch(cluster_dir: layout.Layout, verb: str, machine: str, timeout_s: float, force: bool, _: Progress) -> None:
    from kubette.cluster import machine_power

    machine_power.switch(cluster_dir, verb, machine, timeout_s, force)


def wait_node(cluster_dir: layout.Layout, machine: str, progress: Progress) -> None:
    from kubette.cluster import machine_power

    machine_power.wait_ready(cluster_dir, machine, progress)


def run(
    cluster: str,
    machine: str,
    command: Sequence[str],
    stdin: str,
    timeout_s: float | None,
    _: Progress,
) -> subprocess.CompletedProcess[str]:
    from kubette.cluster.access import on_machines
    from kubette.kernel import descriptors

    init_pid = on_machines.init_pid(cluster, machine)
    with open(descriptors.memory_file("in"), "w+b") as given, open(descriptors.memory_file("out"), "rb") as out:
        given.write(stdin.encode())
        given.seek(0)
        started = on_machines.start(init_pid, command, given.fileno(), out.fileno())
        done = on_machines.finish(started, math.inf if timeout_s is None else timeout_s)
        if done.is_late:
            raise subprocess.TimeoutExpired(list(command), timeout_s or 0.0)
        out.seek(0)
        return subprocess.CompletedProcess(list(command), done.code, out.read().decode(errors="replace"), done.output)
