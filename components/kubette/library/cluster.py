"""`Cluster`, the entry point of the Python API. This module has its lifecycle, its machines and its checkpoints.

The clients of the API and the fault injector are imported on first use, so that opening a cluster stays cheap.
"""

from __future__ import annotations

import builtins
import functools
import os
import secrets
from collections.abc import Mapping
from pathlib import Path
from typing import TYPE_CHECKING, Any, Self, TextIO, Unpack

from kubette.cluster import causes, status
from kubette.cluster import config as cluster_config
from kubette.cluster.config import ANY_PORT, ClusterConfig, Settings
from kubette.cluster.errors import ClusterError, NotReadyError
from kubette.cluster.machine_config import MachineConfig
from kubette.cluster.operations import report
from kubette.library.checkpoint import Checkpoint, checkpoint_of
from kubette.library.cluster_objects import ClusterObjects
from kubette.library.cluster_programs import HostState, own_variables
from kubette.machines import layout, spec
from kubette.machines.spec import DEFAULT_NAME
from kubette.machines.supervision.power import DRAIN_TIMEOUT_S, SWAP_TIMEOUT_S
from kubette.stdx.files import StrPath

if TYPE_CHECKING:
    from kubette.cluster.clock.api import Clock
    from kubette.library.machine import Machine
    from kubette.library.programs import Started
    from kubette.tools.chaos.api import Chaos


class Cluster(ClusterObjects):
    """A cluster on this computer. Get one from `Cluster.create` or `Cluster.open`.

    All methods block, and may be called from any thread and inside a running event loop.
    As a context manager, a cluster from `create` or `fork` is destroyed at the end of the block. A cluster from `open`
    keeps running.
    """

    def __init__(self, place: layout.Layout, output: TextIO | None = None) -> None:
        super().__init__(place)
        self._at_checkpoints: dict[Checkpoint, HostState] = {}
        self._output = output
        self._is_owned = False

    def __repr__(self) -> str:
        return (
            f"<cluster {self.name} at {self.server}>" if self.cluster_dir.exists() else f"<deleted cluster {self.name}>"
        )

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        if self._is_owned:
            self.destroy()
        else:
            self.close()

    @staticmethod
    def create(
        config: ClusterConfig | None = None,
        /,
        *,
        config_file: StrPath | None = None,
        home: StrPath | None = None,
        output: TextIO | None = None,
        retain: bool = False,
        **settings: Unpack[Settings],
    ) -> Cluster:
        """Create a cluster, and return when its nodes are Ready and its controllers, kube-proxy and DNS work.

        Give the settings as keywords, as a `ClusterConfig`, or in a `config_file` of kubette or kind. If they disagree,
        the keywords come first and the file comes last. Without a `name`, the cluster is temporary. It gets a unique
        name and a free API port, and the images that you load into it are deleted with it.
        Your kubeconfig is not changed.

        `home` is the directory of all clusters, by default `$KUBETTE_HOME` or `~/.kubette`. Progress is written to
        `output`, such as `sys.stderr`. A cluster that fails to start raises `PhaseError`, and is removed unless
        `retain` is set.
        """
        __tracebackhide__ = True
        from kubette.library import jobs, worker

        if config is not None and not isinstance(config, ClusterConfig):
            raise TypeError(f"expected a ClusterConfig, got {config!r}; pass settings as keywords, as in name=...")
        values = {**(config.to_dict() if config else {}), **settings}
        if config_file is not None:
            values = {**_read_config(config_file, values.get("name")), **values}
        is_temporary = values.get("name") is None
        wanted = ClusterConfig.from_dict(_with_identity(values))
        cluster = Cluster(_locate(str(wanted.name), home), output)
        worker.call(functools.partial(jobs.create, wanted, retain, is_temporary), cluster._home, output)
        cluster._is_owned = True
        return cluster

    @staticmethod
    def open(name: str = DEFAULT_NAME, *, home: StrPath | None = None, output: TextIO | None = None) -> Cluster:
        """Return an existing cluster, running or stopped, such as one from `kubette up`.

        `home` and `output` are as for `create`. If there is no such cluster, this raises `ClusterError`.
        """
        cluster_dir = _locate(name, home)
        causes.check_readable(cluster_dir.root)
        report.load(cluster_dir)
        return Cluster(cluster_dir, output)

    @staticmethod
    def open_all(*, home: StrPath | None = None) -> builtins.list[Cluster]:
        """Return all clusters, running or stopped, sorted by name. `home` is as for `create`."""
        causes.check_readable(_home(home))
        return [Cluster(cluster_dir) for cluster_dir in layout.usable(_home(home))]

    def start(self, **changes: Unpack[Settings]) -> None:
        """Boot a stopped cluster, and return when its nodes are Ready.

        Keywords change those fields of `ClusterConfig` that are not fixed, and the cluster remembers them.
        A cluster that does not become ready stays on, and this raises `NotReadyError` with the doctor's diagnosis.
        """
        __tracebackhide__ = True
        from kubette.library import jobs, worker

        try:
            worker.call(functools.partial(jobs.start, self.cluster_dir, changes), self._home, self._output)
        except NotReadyError:
            self._reconnect()
            raise
        self._reconnect()

    def _reconnect(self) -> None:
        self._forget_clients()
        self._resume_watches()
        for started in self.started:
            started._reconnect()  # noqa: SLF001

    def stop(self) -> None:
        """Shut all machines down. The data stays, and `start` brings the cluster back."""
        from kubette.library import jobs, worker

        self.cluster_dir.load()
        worker.call(functools.partial(jobs.stop, self.cluster_dir), self._home, self._output)

    def destroy(self) -> None:
        """Cut the power of all machines, and delete the cluster with its data. A second call does nothing.

        If `kubette up` added a context for the cluster to your kubeconfig, that context is removed too.
        """
        from kubette.library import jobs, worker

        self.close()
        if self.cluster_dir.root.exists():
            worker.call(functools.partial(jobs.delete, self.cluster_dir), self._home, self._output)
        self._is_owned = False

    def fork(self, name: str | None = None, *, api_port: int | None = None) -> Cluster:
        """Fork the cluster as it is now, boot the fork beside it, and return the fork when its nodes are Ready.

        Only disks are copied, so to the fork it is as if all machines had lost power. It gets its own copy of each
        writable mount, and new numbers for its host ports and node ports.
        Without a `name` the fork is temporary, as in `create`.
        A fork that does not become ready stays on. The `NotReadyError` has its name, so that you can open it.
        """
        __tracebackhide__ = True
        from kubette.library import jobs, worker

        changes = _with_identity({"name": name, "api_port": api_port})
        fork = Cluster(_locate(changes["name"], self._home), self._output)
        worker.call(
            functools.partial(jobs.fork, self.cluster_dir, fork.cluster_dir, changes, name is None),
            self._home,
            self._output,
        )
        fork._is_owned = True
        return fork

    def checkpoint(self, name: str | None = None) -> Checkpoint:
        """Save the state of the running cluster, so that `rollback` can return to it any number of times.

        This first waits up to ten seconds for pods that are starting or stopping.
        Without a `name`, the checkpoint gets the next number.
        """
        __tracebackhide__ = True
        from kubette.library import jobs, worker

        job = functools.partial(jobs.checkpoint, self.cluster_dir, name, _pids(self.started))
        made = self._checkpoint(worker.call(job, self._home, self._output))
        self._at_checkpoints[made] = self._host_state()
        return made

    def checkpoints(self) -> builtins.list[Checkpoint]:
        """Return the cluster's checkpoints, oldest first."""
        from kubette.tools.checkpoints import storage

        return [checkpoint_of(self.cluster_dir, stored) for stored in storage.listed(self.cluster_dir)]

    def rollback(self, checkpoint: Checkpoint | str | None = None, *, reboot: bool = False) -> str:
        """Discard everything that has happened since a checkpoint, by default the newest one.

        Usually the cluster's processes keep running, and this returns an empty string. Some changes can be undone only
        by booting the checkpoint's disks, and this then returns the reason for the boot. `reboot` always boots.
        If the booted cluster does not become ready, it stays on, and this raises `NotReadyError`.

        Programs that `spawn` has started since the checkpoint are stopped. Programs that ran at the checkpoint also run
        afterwards, and are restarted after a boot. `env` gets back its earlier variables, and open watches continue.
        """
        __tracebackhide__ = True
        from kubette.library import jobs, worker

        target = self._checkpoint(checkpoint)
        self._restore_host_state(self._at_checkpoints.get(target) or HostState(own_variables(self.cluster_dir)))
        kept = [*self.started]
        try:
            reason = self._roll_back(target.name, _pids(kept), reboot)
        except NotReadyError:
            self._forget_clients()
            for started in kept:
                started.restart()
            raise
        if reason:
            self._forget_clients()
            self._resume_watches()
        ended = [started for started in kept if reason or started.process.poll() is not None]
        for started in ended:
            started.restart()
        if ended:  # What they write when they start must not count as a change next time.
            job = functools.partial(jobs.renew_baseline, self.cluster_dir, target.name, _pids(kept))
            worker.call(job, self._home, self._output)
        return reason

    def _roll_back(self, name: str, programs: builtins.list[int], reboot: bool) -> str:
        __tracebackhide__ = True
        from kubette.library import jobs, worker

        job = functools.partial(jobs.roll_back, self.cluster_dir, name, programs, reboot)
        return worker.call(job, self._home, self._output)

    def _checkpoint(self, wanted: Checkpoint | str | None) -> Checkpoint:
        from kubette.tools.checkpoints import storage

        name = wanted.name if isinstance(wanted, Checkpoint) else wanted
        found = checkpoint_of(self.cluster_dir, storage.find(self.cluster_dir, name))
        if isinstance(wanted, Checkpoint) and wanted != found:
            raise ClusterError(f'checkpoint "{name}" is of another cluster, or has been deleted')
        return found

    def abandon(self, *, lose_data: bool = False, force: bool = False) -> None:
        """Roll back an operation that was interrupted or cannot succeed. `status()["operations"]` lists it.

        If the rollback would lose data, this raises `ClusterError` unless `lose_data` is set. With `force`, the
        operation is forgotten without a rollback.
        """
        from kubette.library import jobs, worker

        worker.call(functools.partial(jobs.abandon, self.cluster_dir, lose_data, force), self._home, self._output)

    @property
    def config(self) -> ClusterConfig:
        """The cluster's current settings."""
        return ClusterConfig.from_dict(cluster_config.stored_settings(self.cluster_dir.load()))

    @property
    def server(self) -> str:
        """The URL of the API on the host."""
        return f"https://127.0.0.1:{self.cluster_dir.load().api_port}"

    def status(self) -> dict[str, Any]:
        """Return the state of the cluster and its machines, which is the JSON output of `kubette status`."""
        return status.read(self.cluster_dir)

    @property
    def machines(self) -> Mapping[str, Machine]:
        """The machines by name: `controlplane`, `controlplane02`, `node01` and so on. `cp1` and `w1` work too."""
        from kubette.library.machine import Machines

        return Machines(self.cluster_dir)

    def add_machine(self, config: MachineConfig | None = None) -> Machine:
        """Add a machine to the running cluster, and return it when its node is Ready. The default is a plain worker."""
        __tracebackhide__ = True
        from kubette.library import jobs, worker

        job = functools.partial(jobs.add_machine, self.cluster_dir, config or MachineConfig())
        name = worker.call(job, self._home, self._output)
        return self.machines[name]

    def remove_machine(self, name: str, *, timeout: float = DRAIN_TIMEOUT_S, force: bool = False) -> None:
        """Drain a machine, take it out of etcd, and delete it with its disk.

        The drain may take `timeout` seconds. If it would lose a local volume or a pod without a controller, or if a
        disruption budget blocks it, this raises `ClusterError`. With `force`, the machine is removed anyway.
        """
        __tracebackhide__ = True
        from kubette.library import jobs, worker

        name = self.cluster_dir.load().full_name(name)
        job = functools.partial(jobs.remove_machine, self.cluster_dir, name, timeout, force)
        worker.call(job, self._home, self._output)

    def swap(self, component: str, program: StrPath, *, timeout: float = SWAP_TIMEOUT_S) -> None:
        """Run an executable file as one component, such as `kube-scheduler`, on one machine after another.

        The cluster keeps a copy of the file. On each machine, the program must become healthy within `timeout` seconds.
        Otherwise the previous program is started again, and this raises `PhaseError` with the last log lines.
        """
        __tracebackhide__ = True
        self._swap(component, Path(self._path(program)).expanduser().absolute(), timeout)

    def swap_back(self, component: str, *, timeout: float = SWAP_TIMEOUT_S) -> None:
        """Undo `swap`: run the program that the component had when the cluster was created."""
        __tracebackhide__ = True
        self._swap(component, None, timeout)

    def _swap(self, component: str, path: Path | None, timeout_s: float) -> None:
        __tracebackhide__ = True
        from kubette.library import jobs, worker

        job = functools.partial(jobs.swap, self.cluster_dir, component, path, timeout_s)
        worker.call(job, self._home, self._output)

    @functools.cached_property
    def chaos(self) -> Chaos:
        """Fault injection for this cluster."""
        from kubette.tools.chaos.api import Chaos

        return Chaos(self.cluster_dir)

    @functools.cached_property
    def clock(self) -> Clock:
        """The cluster's clock, which can be advanced and sped up."""
        from kubette.cluster.clock.api import Clock

        return Clock(self.cluster_dir)

    def load(self, archive: StrPath, *, tag: str | None = None) -> builtins.list[str]:
        """Put the images of a Docker or OCI archive, or of an OCI directory, on all machines. Return their names.

        `tag` replaces the name in the archive. The file may also be a static program, which needs a `tag`.
        """
        __tracebackhide__ = True
        from kubette.library import jobs, worker

        job = functools.partial(jobs.load, self.cluster_dir, Path(self._path(archive)), tag)
        return worker.call(job, self._home, self._output)

    def export(self, directory: StrPath, *, data: bool = False) -> str:
        """Write what a kubeadm cluster on real servers needs to take over. Return the instructions for it.

        The directory must be new or empty. With `data`, it also gets the volumes' data and the loaded images.
        """
        __tracebackhide__ = True
        from kubette.library import jobs, worker

        job = functools.partial(jobs.export, self.cluster_dir, Path(directory).absolute(), has_data=data)
        return worker.call(job, self._home, self._output)

    @property
    def _home(self) -> Path:
        return self.cluster_dir.root.parent


def _pids(programs: list[Started]) -> list[int]:
    return [started.process.pid for started in programs if started.process.poll() is None]


def _home(home: StrPath | None) -> Path:
    return layout.home() if home is None else Path(home).expanduser().absolute()


def _locate(name: str, home: StrPath | None) -> layout.Layout:
    spec.check_name(name)
    return layout.of(name, _home(home))


def _read_config(path: StrPath, name: str | None) -> dict[str, Any]:
    from kubette.cluster import config_file

    settings = config_file.read(os.fspath(path), name)
    if name is None and "name" not in config_file.load(os.fspath(path)):
        settings.pop("name", None)  # kind's machines need a name to begin with, but the cluster stays temporary.
    return settings


def _with_identity(settings: Mapping[str, Any]) -> dict[str, Any]:
    """Give a cluster without a name a unique one and a free port, so that it never collides with another."""
    if settings.get("name") is not None:
        return dict(settings)
    api_port = settings.get("api_port")
    return {**settings, "name": f"tmp-{secrets.token_hex(4)}", "api_port": ANY_PORT if api_port is None else api_port}
