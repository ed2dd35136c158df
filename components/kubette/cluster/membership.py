"""Adds machines to a running cluster. The caller holds the cluster's lock.

A machine is in `cluster.json` before it boots, and in its list `joined` when it is Ready. A machine in between is
unfinished, and the next command that asks for such a machine finishes it.
"""

import asyncio
import dataclasses
from collections.abc import Mapping, Sequence
from typing import Any

from kubette.client import rest
from kubette.cluster import config as cluster_config
from kubette.cluster import host_checks, machine_config, machine_list, machine_removal
from kubette.cluster.access import admin_kubeconfig
from kubette.cluster.errors import CommandError, ConfigError
from kubette.cluster.machine_config import MachineConfig
from kubette.cluster.progress import Progress
from kubette.cluster.provision import component_checks, shared_endpoint, styles
from kubette.kubeadm import cluster_api
from kubette.machines import layout, replacements, spec

API_TIMEOUT_S = 30.0


def unfinished(cluster: spec.Cluster) -> list[spec.Machine]:
    """Return the machines whose addition was interrupted."""
    return [] if cluster.by_hand else [m for m in cluster.staying if m.name not in cluster.joined]


def planned(cluster: spec.Cluster, wanted: Sequence[MachineConfig]) -> spec.Cluster:
    """Return the cluster with more machines. Raises ConfigError if it cannot have them."""
    if not wanted:
        return cluster
    grown = dataclasses.replace(cluster, machines=cluster.machines + machine_config.placed(wanted, cluster.machines))
    refusal = f'cannot add machines to cluster "{cluster.name}"'
    if len(grown.control_planes) > spec.CONTROL_PLANES_MAX:
        raise ConfigError(f"{refusal}: it can have at most {spec.CONTROL_PLANES_MAX} control planes")
    if grown.network != cluster.network or len(grown.machines) > spec.MACHINES_MAX:
        raise ConfigError(f"{refusal}: its network {cluster.network} has no free address")
    if len(grown.nodes) + grown.hollow_nodes > grown.pod_ranges:
        raise ConfigError(f"{refusal}: its pod network {cluster.pod_network} has no free /24")
    cluster_config.check_compatible(grown)
    component_checks.check(grown)
    return dataclasses.replace(grown, keeps_load_balancer=grown.uses_load_balancer)


def add(cluster_dir: layout.Layout, wanted: MachineConfig, progress: Progress) -> spec.Machine:
    """Add one machine, unless an interrupted command has begun to add such a machine. Return it when it is Ready."""
    cluster = cluster_dir.load()
    for machine in unfinished(cluster):
        if machine_config.of_machine(machine) == dataclasses.replace(wanted, name=wanted.name or machine.name):
            progress.say(f'Finishing the addition of machine "{machine.name}" ...')
            machine_list.announce(cluster_dir)
            styles.STYLES[cluster.style](cluster_dir, cluster, progress).extend([machine])
            return machine
    return _extend(cluster_dir, [wanted], [], progress).machines[-1]


def grow(cluster_dir: layout.Layout, changes: Mapping[str, Any], progress: Progress) -> spec.Cluster:
    """Finish all interrupted changes, and add the machines that the settings ask for."""
    for name in cluster_dir.load().leaving:
        machine_removal.finish(cluster_dir, name, progress)
    cluster = cluster_dir.load()
    wanted = cluster_config.missing_machines(cluster, changes)
    if not wanted and not unfinished(cluster):
        return cluster
    return _extend(cluster_dir, wanted, unfinished(cluster), progress)


def _extend(
    cluster_dir: layout.Layout, wanted: Sequence[MachineConfig], begun: Sequence[spec.Machine], progress: Progress
) -> spec.Cluster:
    cluster = cluster_dir.load()
    if not (cluster.initialized or cluster.by_hand):
        raise CommandError(f'cluster "{cluster.name}" has no control plane yet; kubette up finishes it')
    grown = planned(cluster, wanted)
    may_be_upgraded = not cluster.by_hand and "kube-apiserver" not in cluster.foreign_programs
    release = _upgraded_release(cluster_dir, cluster) if may_be_upgraded else ""
    added = tuple(dataclasses.replace(m, release=release) for m in grown.machines[len(cluster.machines) :])
    grown = dataclasses.replace(grown, machines=cluster.machines + added)
    host_checks.check_memory(len(grown.machines))
    host_checks.prepare_mounts(grown)
    if grown.uses_load_balancer and not cluster.uses_load_balancer and not cluster.by_hand:
        with progress.phase("Moving the nodes to the API's load balancer"):
            shared_endpoint.adopt(cluster_dir, cluster)
    bring_up = styles.STYLES[cluster.style](cluster_dir, grown, progress)
    for machine in added:
        machine_list.delete_disk(cluster_dir, machine.name)  # An interrupted command may have left one of this name.
        bring_up.prepare(machine)
        replacements.install(cluster_dir, grown, machine.name)
    machine_list.replace(cluster_dir, cluster, grown)
    bring_up.extend([*begun, *added])
    return bring_up.cluster


def _upgraded_release(cluster_dir: layout.Layout, cluster: spec.Cluster) -> str:
    """Return the API server's release if the user has upgraded the cluster. An older kubeadm could not join it."""

    async def ask() -> str:
        async with cluster_api.connect(admin_kubeconfig.of_cluster(cluster_dir, cluster)) as api:
            return str((await cluster_api.reachable(api, API_TIMEOUT_S))["gitVersion"])

    try:
        release = asyncio.run(ask())
    except (*rest.FAILURES, TimeoutError) as error:
        cause = str(error) or type(error).__name__
        raise CommandError(
            f'cannot add a machine, because the API does not respond: {cause}; try "kubette doctor"'
        ) from None
    return "" if release == cluster.kubernetes_version else release
