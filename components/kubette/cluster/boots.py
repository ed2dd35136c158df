"""The operations that boot a cluster: `Start` for one that exists, and `Create`, `Import` and `Fork` for a new one."""

import asyncio
import contextlib
import dataclasses
import functools
import json
import socket
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Any

from kubette.apimachinery.status import ApiError
from kubette.client import rest
from kubette.client.kubeconfig import KubeconfigError
from kubette.cluster import (
    causes,
    cluster_copy,
    diagnosis,
    fork_ports,
    kept_tmp,
    removed_settings,
    shutdown,
)
from kubette.cluster import config as cluster_config
from kubette.cluster.access import admin_kubeconfig, kubeconfig_file
from kubette.cluster.background_sync import BackgroundSync
from kubette.cluster.clock import start as clock_start
from kubette.cluster.errors import NotReadyError, PhaseError
from kubette.cluster.operations import journal, session
from kubette.cluster.operations.operation import TRANSIENT, Needs, Operation, Steps
from kubette.cluster.provision import copy_bring_up, hollow_nodes, importing, styles
from kubette.cluster.provision.bring_up import BringUp
from kubette.kubeadm import cluster_api
from kubette.machines import layout, spec
from kubette.machines.disk import pending_objects, replacements
from kubette.machines.host import user_cache

_PENDING_TIMEOUT_S = 10.0


@dataclasses.dataclass(frozen=True, slots=True)
class Launch:
    """What the first step of a boot needs. A later command finishes only a boot whose supervisor runs."""

    cluster: spec.Cluster
    api_socket: socket.socket
    hollow: hollow_nodes.Wanted | None = None


@dataclasses.dataclass
class Start(Operation):
    """The boot of an existing cluster. `kubeconfig` is the user's file that gets the cluster's context, if any does.

    A server stays on when Kubernetes is broken. So the start of a cluster that has been set up is complete once its
    machines run. If it then does not become ready, `failure` says why, and `check_ready` raises that.
    """

    undo_title = "Cleaning up"

    launch: Launch | None = dataclasses.field(default=None, metadata=TRANSIENT)
    kubeconfig: str = ""
    hollow_config: str = ""
    is_first: bool = False  # Only a cluster's first boot joins machines. Later ones belong to an `AddMachines`.
    failure: PhaseError | None = dataclasses.field(default=None, kw_only=True, metadata=TRANSIENT)
    waits: bool = dataclasses.field(default=True, kw_only=True, metadata=TRANSIENT)

    def command(self) -> str:
        return "up"

    def steps(self) -> Steps:
        return {
            "machines": lambda: self._attempt(self._boot),
            "control-plane": lambda: self._attempt(self._start_control_plane),
            "nodes": self._finish_with_tmp,
        }

    def _finish_with_tmp(self) -> None:
        self._finish()
        # This comes last, because a start that is interrupted turns the machines off again.
        kept_tmp.deliver(self.cluster_dir, self.progress)

    def check_ready(self) -> None:
        """Raise NotReadyError if the finished operation has left a cluster that is on but not ready."""
        if self.failure is not None:
            raise NotReadyError(self.cluster_dir.root.name, self.failure)

    def loss(self) -> str:
        is_usable = shutdown.is_up(self.cluster_dir) and self.cluster_dir.load().is_set_up
        return "the running containers" if is_usable else ""

    def undo(self) -> None:
        shutdown.power_off(self.cluster_dir)

    def close(self) -> None:
        if "_bring_up" in vars(self):
            self._bring_up.close()

    def explain(self, error: Exception) -> Exception:
        if isinstance(error, PhaseError):
            return diagnosis.explain(self.cluster_dir, self._bring_up.cluster, error)
        return error

    def _may_stay_broken(self) -> bool:
        return not self.is_first

    def _attempt(self, step: Callable[[], None]) -> None:
        if self.failure is not None:
            return
        try:
            step()
        except PhaseError as error:
            if not self._may_stay_broken() or not cluster_copy.machines_in(self.cluster_dir, "running"):
                raise
            causes.check_disk(self.cluster_dir.root)
            self.failure = error

    def _finish(self) -> None:
        self._attempt(self._start_nodes)
        if (self.failure is not None or not self.waits) and not self.cluster_dir.load().by_hand:
            # The step that usually writes this may not have run.
            admin_kubeconfig.write(self.cluster_dir, self.cluster_dir.load())
        # The command that finishes an interrupted boot may be any, and its user has not asked for another context.
        add_context(self.cluster_dir, self.kubeconfig, selects=not self.is_resumed)
        has_api = self.failure is None and self.waits
        removed_settings.review(self.cluster_dir, self.progress, has_api)
        if has_api and not self.is_first:
            _create_pending_objects(self.cluster_dir)
        user_cache.remove_retired()
        if self.failure is not None and self.is_resumed:
            self.progress.warn(f"the cluster has not become ready: {self.failure}")

    @functools.cached_property
    def _bring_up(self) -> BringUp:
        cluster = self.cluster_dir.load()
        bring_up = styles.of(cluster)(self.cluster_dir, cluster, self.progress)
        if self.is_resumed:
            bring_up.power_on()
        return bring_up

    def _boot(self) -> None:
        if self.launch is None:
            self._bring_up.power_on()
            return
        cluster = dataclasses.replace(self.launch.cluster, api_port=self.launch.api_socket.getsockname()[1])
        self.is_first = not cluster.is_set_up
        self.cluster_dir.save(cluster)
        for machine in cluster.machines:
            replacements.install(self.cluster_dir, cluster, machine.name)
        clock_start.renew_certificates(self.cluster_dir, cluster, self.progress)
        self._bring_up.boot(self.launch.api_socket)

    def _start_control_plane(self) -> None:
        bring_up = self._bring_up
        with session.locked(self.cluster_dir, self.progress) as current:
            current.recover_or_warn(Needs.MACHINES)  # An interrupted restore may have left etcd stopped.
        if self.waits:
            bring_up.start_control_plane()

    def _start_nodes(self) -> None:
        if not self.waits:
            return
        self._bring_up.start_nodes(self.is_first)
        cluster = self._bring_up.cluster
        hollow = self.launch.hollow if self.launch else None
        hollow = hollow or hollow_nodes.read(self.cluster_dir, cluster, self.hollow_config)
        hollow_nodes.bring_up(self.cluster_dir, cluster, hollow, self.progress)


@dataclasses.dataclass
class Create(Start):
    """The creation and first boot of a cluster. With `retain`, a cluster that fails to start is kept for inspection."""

    retain: bool = False
    _sync: BackgroundSync | None = dataclasses.field(default=None, init=False, metadata=TRANSIENT)

    def needs(self) -> Needs:
        return Needs.API if self.loss() else Needs.DISKS

    def undo_needs(self) -> Needs:
        return Needs.DISKS

    def is_committed(self) -> bool:
        return self.retain and bool(self.loss())

    def _may_stay_broken(self) -> bool:
        return False

    def _boot(self) -> None:
        super()._boot()
        # The machines' new files would be empty if the host lost power within half a minute.
        self._sync = BackgroundSync(self.cluster_dir.root)

    def _finish(self) -> None:
        super()._finish()
        (self._sync or BackgroundSync(self.cluster_dir.root)).wait()

    def close(self) -> None:
        super().close()
        if self._sync:
            with contextlib.suppress(OSError):  # The operation has failed already.
                self._sync.wait()
        if self.is_committed() and journal.read(self.cluster_dir):  # It has failed, and nothing may stay running.
            super().undo()

    def loss(self) -> str:
        is_usable = "control-plane" in self.done and self.cluster_dir.exists()
        return "the whole cluster" if is_usable else ""

    def undo(self) -> None:
        if self.retain and not self.is_resumed:
            super().undo()
            return
        shutdown.power_off(self.cluster_dir, timeout_s=0.0)
        shutdown.Purge(self.cluster_dir, self.progress, [self.kubeconfig] if self.kubeconfig else []).run_steps()


@dataclasses.dataclass
class Import(Create):
    """The creation of a cluster from the files of another one. `release` is empty unless the user has chosen one."""

    release: str = ""
    accepts_incomplete: bool = False

    def steps(self) -> Steps:
        return {"import": self._import, **super().steps()}

    def explain(self, error: Exception) -> Exception:
        return super().explain(error) if self.cluster_dir.exists() else error

    def undo(self) -> None:
        if "import" not in self.done:
            self.retain = False  # There is no machine to inspect yet.
        super().undo()

    def _import(self) -> None:
        assert self.launch is not None, self.done
        cluster, report = importing.checked(
            self.cluster_dir, self.launch.cluster, self.release, self.accepts_incomplete, self.progress
        )
        copy_bring_up.write_machine(self.cluster_dir, cluster, report)
        self.launch = dataclasses.replace(self.launch, cluster=dataclasses.replace(cluster, initialized=True))


@dataclasses.dataclass
class Fork(Create):
    """The creation of a cluster as a fork of another.

    `source` is the original's directory. A source with a `source_lock` is a prepared state, which never runs. It only
    spares the creation of a cluster, so the new one keeps its mounts and its ports.
    """

    source: str = ""
    changes: Mapping[str, Any] = dataclasses.field(default_factory=dict, metadata=TRANSIENT)
    source_lock: contextlib.AbstractContextManager[object] | None = dataclasses.field(default=None, metadata=TRANSIENT)
    node_ports: fork_ports.Renumbering = dataclasses.field(default_factory=dict)

    def command(self) -> str:
        return f"fork {self.cluster_dir.root.name}"

    def steps(self) -> Steps:
        # The new node ports are in the journal before any Service has one.
        renumbering = {"choose-node-ports": self._choose_node_ports, "node-ports": self._renumber_node_ports}
        return {"copy": self._copy, **super().steps(), **renumbering}

    def explain(self, error: Exception) -> Exception:
        return super().explain(error) if self.cluster_dir.exists() else error

    def _may_stay_broken(self) -> bool:
        return not self.is_first

    def _copy(self) -> None:
        assert self.launch is not None, self.done
        source = layout.Layout(Path(self.source))
        if self.source_lock is None:
            cluster = cluster_copy.copy_for_fork(source, self.cluster_dir, self.progress)
            cluster = fork_ports.with_own_host_ports(cluster)
        else:
            with self.source_lock:
                cluster = cluster_copy.copy(source, self.cluster_dir)
        self.launch = dataclasses.replace(self.launch, cluster=cluster_config.changed(cluster, self.changes))

    def _choose_node_ports(self) -> None:
        cluster = self.cluster_dir.load()
        if not cluster.is_fork or not cluster.abilities.has_network:
            return
        # A fork that has not become ready has had its time, but its API may work.
        timeout_s = fork_ports.API_TIMEOUT_S if self.failure is None else 0.0
        try:
            self.node_ports = fork_ports.choose_node_ports(self.cluster_dir, timeout_s)
        except PhaseError as error:
            self.failure = self.failure or error

    def _renumber_node_ports(self) -> None:
        if not self.node_ports:
            return
        try:
            with self.progress.phase("Giving the Services new node ports"):
                fork_ports.renumber_node_ports(self.cluster_dir, self.node_ports)
        except PhaseError as error:
            self.failure = self.failure or error


def _create_pending_objects(cluster_dir: layout.Layout) -> None:
    """Create the objects that a migration has left for this boot. After a failure, the next boot tries again."""

    async def create(path: Path) -> None:
        async with asyncio.timeout(_PENDING_TIMEOUT_S), cluster_api.connect(cluster_dir.kubeconfig) as api:
            for body in json.loads(path.read_bytes()):
                try:
                    await api.create(cluster_api.resource_of(body), "", body)
                except ApiError as error:
                    if error.reason != "AlreadyExists":
                        raise
        path.unlink()

    for machine in cluster_dir.load().control_planes:
        path = pending_objects.path(cluster_dir.machine_root(machine.name))
        if path.exists():
            with contextlib.suppress(*rest.FAILURES, OSError, ValueError, KubeconfigError):
                asyncio.run(create(path))


def add_context(cluster_dir: layout.Layout, kubeconfig: str, *, selects: bool = True) -> None:
    """Put the cluster's context into a kubeconfig of the user's, if one is named and the cluster has a context."""
    if kubeconfig and not cluster_dir.load().by_hand and cluster_dir.kubeconfig.exists():
        kubeconfig_file.add(
            Path(kubeconfig), kubeconfig_file.read(cluster_dir.kubeconfig), cluster_dir, selects=selects
        )
