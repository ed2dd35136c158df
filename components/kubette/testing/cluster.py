"""The cluster that `kubette_cluster` returns: the library's, with a lifetime that belongs to pytest."""

import os
import sys
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Protocol

from kubette.cluster.errors import ClusterError
from kubette.library import cluster as library
from kubette.library.programs import Program, Word
from kubette.machines import layout
from kubette.stdx.clock import SYSTEM_CLOCK
from kubette.stdx.files import StrPath

# The official client and its asynchronous twin read KUBECONFIG only once, when they are imported.
_CLIENT_MODULES = ("kubernetes.config.kube_config", "kubernetes_asyncio.config.kube_config")
_CLIENTS_DEFAULT = "KUBE_CONFIG_DEFAULT_LOCATION"


class Owner(Protocol):
    """What the plugin does for its clusters."""

    def roll_back(self, cluster: "Cluster", checkpoint: str, programs: Sequence[int], reboot: bool) -> str: ...

    def roll_back_between_tests(self, cluster: "Cluster") -> None: ...


class Cluster(library.Cluster):
    """A `kubette.Cluster` that the pytest plugin boots and removes."""

    def __init__(
        self, place: layout.Layout, project: Path, fork: Callable[["Cluster"], "Cluster"], owner: Owner | None = None
    ) -> None:
        super().__init__(place)
        self.handed_out_at = SYSTEM_CLOCK.host_wall()  # Older lines of its logs may come from an earlier test.
        self._owner = owner
        self._project = project
        self._fork = fork

    def kubette(self, verb: str, *args: Word) -> str:
        """Run a command of kubette for this cluster and return its output: `cluster.kubette("doctor")`."""
        __tracebackhide__ = True
        if verb == "fork":
            raise ClusterError("a cluster of that command would outlive the test: use cluster.fork()")
        if verb == "spawn":
            raise ClusterError("a program of that command would outlive the test: use cluster.spawn()")
        program = Program("kubette", [sys.executable, "-P", "-m", "kubette.cli"], self._variables)
        return program(verb, f"--name={self.name}", *args)

    def fork(self, name: str | None = None, *, api_port: int | None = None) -> "Cluster":
        """Return a running fork of the cluster, which lives as long as the calling test or fixture."""
        if name is not None or api_port is not None:
            raise ClusterError("fork() takes no name or port in a test: each cluster gets its own")
        return self._fork(self)

    def rollback_between_tests(self) -> None:
        """Make a checkpoint, and let every test that uses the calling fixture begin at it."""
        __tracebackhide__ = True
        assert self._owner is not None, self
        self._owner.roll_back_between_tests(self)

    def _roll_back(self, name: str, programs: list[int], reboot: bool) -> str:
        """Roll back through the plugin's daemon, which has already imported everything, unlike a new worker process."""
        if self._owner is None:
            return super()._roll_back(name, programs, reboot)
        return self._owner.roll_back(self, name, programs, reboot)

    def _use(self, scenario_kubeconfig: Path | None) -> None:
        """Switch kubeconfigs, also in the environment.

        A fixture may have set KUBECONFIG for an operator in this process, whose requests must be seen too.
        """
        before = str(self._scenario_kubeconfig or self.cluster_dir.kubeconfig)
        super()._use(scenario_kubeconfig)
        if os.environ.get("KUBECONFIG") == before:
            os.environ["KUBECONFIG"] = str(self.kubeconfig)
        for name in _CLIENT_MODULES:
            if getattr(sys.modules.get(name), _CLIENTS_DEFAULT, None) == before:
                setattr(sys.modules[name], _CLIENTS_DEFAULT, str(self.kubeconfig))

    def _path(self, path: StrPath) -> str:
        """A path that does not exist from the working directory is taken from pytest's root directory."""
        if os.path.exists(path) or not (self._project / path).exists():
            return os.fspath(path)
        return str(self._project / path)
