"""The temporary clusters in which `kubette explore` runs its command: forks of the user's cluster, or new ones."""

import contextlib
import functools
import os
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path

from kubette.cluster import host_programs
from kubette.cluster.access import kubeconfig_file
from kubette.cluster.config import ClusterConfig
from kubette.cluster.errors import ClusterError, CommandError, NotReadyError
from kubette.explorer.running import envtest
from kubette.library import jobs, worker
from kubette.library.cluster import Cluster
from kubette.library.cluster_programs import HELM_OVERRIDES
from kubette.library.keeper import runs
from kubette.library.keeper.orders import Orders
from kubette.machines import confinement, layout
from kubette.stdx.printable import printable


@dataclass(frozen=True, slots=True)
class NewCluster:
    """Takes the place of the user's cluster. With a `suite`, it is reduced to what that envtest suite expects."""

    name: str = "a new cluster"
    config: ClusterConfig = ClusterConfig(workers=0)  # noqa: RUF009  It is immutable. kind makes one node too.
    suite: envtest.Suite | None = None


Source = Cluster | NewCluster


class EnvtestError(CommandError):
    """The command has failed because it is an envtest suite. It needs forks of `source` instead."""

    def __init__(self, source: NewCluster) -> None:
        super().__init__("the command is an envtest suite, which needs a cluster without nodes and controllers")
        self.source = source


class _Fork(Cluster):
    """A cluster that a keeper has booted. The programs that get its `env` can reach no other cluster."""

    def __init__(self, cluster_dir: layout.Layout, orders: Orders, source: Source) -> None:
        super().__init__(cluster_dir)
        self._orders = orders
        self._source_context = source.cluster_dir.load().context if isinstance(source, Cluster) else ""
        self.suite = source.suite if isinstance(source, NewCluster) else None
        kind = host_programs.kind()
        self.env.update(
            {
                confinement.VARIABLE: str(cluster_dir.root),
                "KUBETTE_CLUSTER": self.name,
                "KIND": str(kind),  # kubebuilder's Makefile and tests prefer this to the PATH.
                "PATH": os.pathsep.join([str(kind.parent), self.env["PATH"]]),
                **dict.fromkeys(HELM_OVERRIDES, ""),
                **envtest.variables(cluster_dir, self.suite),
            }
        )
        self._adapt()

    def _adapt(self) -> None:
        """Make the changes that do not outlast a boot."""
        if self._source_context:  # A script may name the original's context, or check that it is the current one.
            config = kubeconfig_file.with_alias(kubeconfig_file.read(self.kubeconfig), self._source_context)
            kubeconfig_file.write(self.kubeconfig, config)
        if self.suite:
            envtest.reduce(self, self.suite)

    def _use(self, scenario_kubeconfig: Path | None) -> None:
        super()._use(scenario_kubeconfig)
        self.env[confinement.KUBECONFIG_VARIABLE] = str(scenario_kubeconfig or "")

    def _roll_back(self, name: str, programs: Sequence[int], reboot: bool) -> str:
        """Roll back through the keeper, which has already imported everything, unlike a new worker process."""
        reason = self._orders.roll_back(self.cluster_dir, name, programs, reboot).reason()
        if reason:
            self._forget_clients()
            self._adapt()
            worker.call(functools.partial(jobs.renew_baseline, self.cluster_dir, name, programs), self._home)
        return reason


@contextlib.contextmanager
def temporary_fork(source: Source) -> Iterator[Cluster]:
    """Boot a fork of a cluster. It is removed at the end of the block, or when this process ends in any way.

    Each fork has a keeper of its own, so several threads may each use one. Raises ClusterError. If the block fails
    after envtest has tried to start its own servers, the error is an `EnvtestError`.
    """
    confinement.refuse("explore in a trial")
    home = source.cluster_dir.root.parent if isinstance(source, Cluster) else layout.home()
    with (
        contextlib.closing(Orders(home, runs.EXPLORER)) as orders,
        _Fork(_boot(orders, source), orders, source) as fork,
    ):
        try:
            yield fork
        except ClusterError:
            suite = envtest.noticed(fork.cluster_dir)
            if suite is None or (fork.suite and not fork.suite.has_own_server):
                raise
            if fork.suite:
                raise CommandError(envtest.IGNORES_CLUSTER) from None
            raise EnvtestError(NewCluster("envtest", envtest.config(fork.config), suite)) from None


def _boot(orders: Orders, source: Source) -> layout.Layout:
    if isinstance(source, NewCluster):
        return orders.start(source.config).wait()
    try:
        return orders.fork(source.cluster_dir).wait()
    except NotReadyError as error:
        message = f'a fork of cluster "{source.name}" has not become ready: {error.cause}'
        raise CommandError(printable(message, error.diagnosis) if error.diagnosis else message) from None
