"""Adds machines to a running cluster.

A machine is in `cluster.json` before it boots, and in its list `joined` when it is Ready.
"""

import asyncio
import dataclasses
from collections.abc import Mapping, Sequence

from kubette.client import rest
from kubette.cluster import config as cluster_config
from kubette.cluster import host_checks, images, machine_config, machine_list, machine_removal, removed_settings, unmet
from kubette.cluster.access import admin_kubeconfig
from kubette.cluster.errors import CommandError, ConfigError
from kubette.cluster.machine_config import MachineConfig
from kubette.cluster.operations import session
from kubette.cluster.operations.operation import TRANSIENT, Needs, Operation, Steps
from kubette.cluster.progress import Progress
from kubette.cluster.provision import component_checks, shared_endpoint, styles
from kubette.kubeadm import cluster_api
from kubette.machines import layout, spec
from kubette.machines.disk import replacements
from kubette.stdx import files

API_TIMEOUT_S = 30.0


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
    needs_load_balancer = any(machine.role == "control-plane" for machine in wanted)
    return grown.behind_load_balancer() if needs_load_balancer else grown


@dataclasses.dataclass
class AddMachines(Operation):
    """The addition of machines. `grown` is the cluster with the new machines, which are called `names`."""

    names: list[str]
    grown: spec.Cluster | None = dataclasses.field(default=None, metadata=TRANSIENT)

    def command(self) -> str:
        return f"machine add {' '.join(self.names)}"

    def steps(self) -> Steps:
        return {"prepare": self._prepare, "join": self._join}

    def needs(self) -> Needs:
        return Needs.API

    def loss(self) -> str:
        """Return what a rollback would lose. A machine can get pods and volumes as soon as it has a Node."""
        cluster = self.cluster_dir.load()
        machines = [m for m in cluster.staying if m.name in self.names] if self.done else []
        if not cluster.by_hand and self.cluster_dir.is_running():
            machines = [m for m in machines if machine_removal.has_node(self.cluster_dir, m)]
        return f"the pods and files on {', '.join(m.name for m in machines)}" if machines else ""

    def undo(self) -> None:
        machine_list.announce(self.cluster_dir)
        for name in self.names:
            machine_removal.discard(self.cluster_dir, name, self.progress)

    def _prepare(self) -> None:
        assert self.grown is not None, self.done
        cluster = self.cluster_dir.load()
        # Only the record shows that the move is complete, because it changes the machines' files one by one.
        has_moved = cluster.as_recorded().uses_load_balancer
        if self.grown.as_recorded().uses_load_balancer and not has_moved and not cluster.by_hand:
            with self.progress.phase("Moving the nodes to the API's load balancer"):
                shared_endpoint.adopt(self.cluster_dir, cluster)
        bring_up = styles.of(cluster)(self.cluster_dir, self.grown, self.progress)
        for name in self.names:
            machine_list.delete_disk(self.cluster_dir, name)  # A forgotten operation may have left one of this name.
            bring_up.prepare(self.grown.machine(name))
            replacements.install(self.cluster_dir, self.grown, name)
        removed_settings.hand_down(self.cluster_dir, self.names)
        images.pass_on(self.cluster_dir, [node.name for node in cluster.nodes], self.names)
        machine_list.replace(self.cluster_dir, cluster, self.grown)

    def _join(self) -> None:
        machine_list.announce(self.cluster_dir)
        cluster = self.cluster_dir.load()
        if machines := [cluster.machine(name) for name in self.names if name not in cluster.joined]:
            styles.of(cluster)(self.cluster_dir, cluster, self.progress).extend(machines)
        removed_settings.review(self.cluster_dir, self.progress)
        # The machines' new files would be empty if the host lost power within half a minute.
        files.sync_file_system(self.cluster_dir.root)


def add(cluster_dir: layout.Layout, wanted: MachineConfig, progress: Progress) -> spec.Machine:
    """Add one machine, unless this finishes the interrupted addition of such a machine. Return it when it is Ready."""
    with session.recovered(cluster_dir, progress) as current:
        for operation in current.finished:
            if isinstance(operation, AddMachines):
                machine = cluster_dir.load().machine(operation.names[0])
                if machine_config.of_machine(machine) == dataclasses.replace(wanted, name=wanted.name or machine.name):
                    return machine
        current.run(_addition(cluster_dir, [wanted], progress))
        return cluster_dir.load().machines[-1]


def grow(cluster_dir: layout.Layout, changes: Mapping[str, object], progress: Progress) -> spec.Cluster:
    """Add the machines that the settings ask for."""
    with session.recovered(cluster_dir, progress) as current:
        if wanted := cluster_config.missing_machines(cluster_dir.load(), changes):
            current.run(_addition(cluster_dir, wanted, progress))
        return cluster_dir.load()


def _addition(cluster_dir: layout.Layout, wanted: Sequence[MachineConfig], progress: Progress) -> AddMachines:
    """Return the operation, or raise the reason why the cluster or the host cannot have these machines."""
    cluster = cluster_dir.load()
    grown = planned(cluster, wanted)
    if not cluster.by_hand:
        _check_api(cluster_dir, cluster)
    # An older kubeadm could not join a cluster that the user has upgraded.
    release = cluster.kubernetes_version if "kubernetes_version" in cluster.recorded else ""
    added = tuple(dataclasses.replace(m, release=release) for m in grown.machines[len(cluster.machines) :])
    grown = dataclasses.replace(grown, machines=cluster.machines + added)
    host_checks.check_memory(len(grown.machines))
    unmet.check_ports_free(port for machine in added for port in machine.ports)
    host_checks.prepare_mounts(grown)
    return AddMachines(cluster_dir, progress, [machine.name for machine in added], grown)


def _check_api(cluster_dir: layout.Layout, cluster: spec.Cluster) -> None:
    async def ask() -> None:
        async with cluster_api.connect(admin_kubeconfig.of_cluster(cluster_dir, cluster)) as api:
            await cluster_api.reachable(api, API_TIMEOUT_S)

    try:
        asyncio.run(ask())
    except (*rest.FAILURES, TimeoutError) as error:
        cause = str(error) or type(error).__name__
        raise CommandError(
            f'cannot add a machine, because the API does not respond: {cause}; try "kubette doctor"'
        ) from None
