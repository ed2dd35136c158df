"""The part of `Cluster` that runs programs of the host against the cluster."""

from __future__ import annotations

import contextlib
import functools
import itertools
import os
from collections import ChainMap
from collections.abc import Callable, Collection, Mapping, MutableMapping, Sequence
from pathlib import Path
from typing import TYPE_CHECKING, NamedTuple

from kubette.cluster.errors import ClusterError
from kubette.machines import confinement, layout
from kubette.stdx.files import StrPath

if TYPE_CHECKING:
    from kubette.library.programs import Kubectl, Program, Started, Word
    from kubette.library.webhooks.endpoint import Endpoint


WEBHOOK_PORT = 9443  # controller-runtime's default
# Helm prefers these to KUBECONFIG, so the user's values would lead it to another cluster.
HELM_OVERRIDES = ("HELM_KUBECONTEXT", "HELM_KUBEAPISERVER", "HELM_KUBETOKEN", "HELM_KUBECAFILE")


class HostState(NamedTuple):
    """What a checkpoint includes of the calling process. `paused` are the pids of its programs that were stopped."""

    variables: dict[str, str]
    programs: Sequence[Started] = ()
    paused: Collection[int] = ()


class ClusterPrograms:
    """Holds the variables that lead a program to the cluster, and the programs that run in the background."""

    def __init__(self, cluster_dir: layout.Layout) -> None:
        self.cluster_dir = cluster_dir
        self.started: list[Started] = []
        self._scenario_kubeconfig: Path | None = None
        self._closing = contextlib.ExitStack()
        self._variables = own_variables(cluster_dir)
        self._inherited: Mapping[str, str] = os.environ  # the environment for the next program from `spawn`
        self._endpoints: dict[tuple[int, frozenset[Path]], Endpoint] = {}

    @property
    def name(self) -> str:
        """The cluster's name, as `--name` takes it."""
        return self.cluster_dir.root.name

    @property
    def kubeconfig(self) -> Path:
        """The path of the administrator's kubeconfig. With `machines_only`, it exists only after `kubeadm init`."""
        from kubette.cluster.access import admin_kubeconfig

        recorded = self._scenario_kubeconfig or confinement.kubeconfig()
        return recorded or admin_kubeconfig.of_cluster(self.cluster_dir, self.cluster_dir.load())

    @property
    def env(self) -> MutableMapping[str, str]:
        """A complete environment for programs that use the cluster: `subprocess.run(..., env=cluster.env)`.

        It is this process's environment with `KUBECONFIG` set, and with kubette's kubectl at the end of `PATH`.
        Variables that you set in it also apply to `kubectl`, `helm`, `program` and `spawn`.
        """
        from kubette.library import programs

        return ChainMap(self._variables, programs.host_environment())

    @functools.cached_property
    def kubectl(self) -> Kubectl:
        """The official kubectl, set up for this cluster: `cluster.kubectl("get", "pods")`."""
        from kubette.library.programs import Kubectl

        _ = self.kubeconfig  # With `machines_only`, this is what writes the file.
        return Kubectl(self._variables)

    @functools.cached_property
    def helm(self) -> Program:
        """The `helm` on your `PATH`, set up for this cluster: `cluster.helm("install", "web", "./chart")`."""
        from kubette.library.programs import Program

        return Program("helm", ["helm"], ChainMap(self._variables, dict.fromkeys(HELM_OVERRIDES, "")))

    def program(self, name: StrPath) -> Program:
        """Return any program of the host, set up for this cluster: `cluster.program("flux")("check")`."""
        from kubette.library.programs import Program

        return Program(os.fspath(name), [name], self._variables)

    def spawn(
        self,
        *command: Word,
        env: Mapping[str, str] | None = None,
        cwd: StrPath | None = None,
        name: str = "",
        service_account: str = "",
        webhooks: StrPath | Sequence[StrPath] = (),
        webhook_port: int = WEBHOOK_PORT,
        cluster_network: bool = False,
    ) -> Started:
        """Start a program on the host in the background, set up for this cluster.

        `env` adds variables to the program's environment, and `cwd` is its working directory. The program has the
        administrator's rights, or those of a `service_account`, which is `NAME` or `NAMESPACE/NAME`. If you give it a
        service account or a `name`, faults can target its requests.
        The program is stopped when the cluster is closed or destroyed, or when this process ends.

        `webhooks` are files or directories with the program's webhook configurations, such as `config/webhook`.
        The program then gets a serving certificate, and this returns when it listens on `webhook_port`.
        It also becomes the conversion webhook of each CRD in the cluster that it can convert.

        With `cluster_network`, the program can connect to pods and Services by their addresses and their DNS names.
        """
        __tracebackhide__ = True
        from kubette.library.identity import Identity
        from kubette.library.programs import Kubectl, Started

        if not command:
            raise ClusterError("cannot start a program: none was given")
        logs = (self.cluster_dir.root / "logs" / f"program-{number}.log" for number in itertools.count(1))
        log = next(log for log in logs if not log.exists())
        variables = {**self._variables, **(env or {})}
        siblings = [started.target for started in self.started]
        identity = Identity(
            self.cluster_dir, name, service_account, str(variables["KUBECONFIG"]), Kubectl(self._variables), siblings
        )
        identity.is_explored = self._scenario_kubeconfig is not None
        on_connect = None
        if cluster_network:
            from kubette.library.connect_trap import ConnectTrap

            on_connect = ConnectTrap(self.cluster_dir, log).answer

        def start(endpoint: Endpoint | None) -> Started:
            directory = cwd and self._path(cwd)
            return Started(command, variables, log, directory, identity, endpoint, self._inherited, on_connect)

        paths = [webhooks] if isinstance(webhooks, str | os.PathLike) else webhooks
        if not paths and webhook_port != WEBHOOK_PORT:
            raise ClusterError("a port for webhooks has no meaning without their configurations")
        started = self._start_with_webhooks(start, paths, webhook_port) if paths else start(None)
        if self._scenario_kubeconfig:
            started._supervise()  # noqa: SLF001
        self.started.append(self._closing.enter_context(started))
        return started

    def _start_with_webhooks(
        self, start: Callable[[Endpoint], Started], given: Sequence[StrPath], port: int
    ) -> Started:
        __tracebackhide__ = True
        from kubette.cluster.access import admin_kubeconfig
        from kubette.library.api import Api
        from kubette.library.webhooks import registration

        if not 1 <= port <= 65535:
            raise ClusterError(f"invalid port {port} for webhooks: must be between 1 and 65535")
        if not self.cluster_dir.is_running():
            raise ClusterError(f'cluster "{self.name}" is not running')
        paths = [Path(self._path(path)).expanduser().absolute() for path in given]
        configurations = registration.read(paths)
        endpoint = self._endpoint(port, paths)
        # The explorer must not take these requests for the scenario's.
        api = Api(admin_kubeconfig.of_cluster(self.cluster_dir, self.cluster_dir.load()))
        with registration.admission(api, endpoint, configurations), contextlib.ExitStack() as undo:
            started = undo.enter_context(start(endpoint))
            started._wait_listening()  # noqa: SLF001
            if not registration.conversions(api, endpoint) and not configurations:
                raise ClusterError(
                    f"cannot give {started.command[0]} its webhooks: there is no webhook configuration in "
                    f"{', '.join(map(str, paths))}, and it converts none of the cluster's CRDs"
                )
            undo.pop_all()
        return started

    def _endpoint(self, port: int, paths: Sequence[Path]) -> Endpoint:
        """Return the endpoint that all programs with these webhooks share."""
        from kubette.library.webhooks.endpoint import Endpoint

        key = (port, frozenset(paths))
        if key not in self._endpoints:
            self._endpoints[key] = Endpoint(self.cluster_dir, port)
            self._closing.callback(lambda: self._endpoints.pop(key).remove())
        return self._endpoints[key]

    def close(self) -> None:
        """Stop the programs from `spawn` and close `api_client`. The cluster keeps running."""
        self._closing.close()

    def _restore_host_state(self, wanted: HostState) -> None:
        """Restore the host's state. This precedes the rollback, as the programs must see its writes and may react."""
        for started in self.started:
            if started in wanted.programs:
                started._resume(but=wanted.paused)  # noqa: SLF001
            else:
                started.stop()
        self.started[:] = wanted.programs
        self._variables.clear()  # `env`, `kubectl` and `helm` all refer to this dict.
        self._variables.update(wanted.variables)
        if self._scenario_kubeconfig:
            self._variables["KUBECONFIG"] = str(self._scenario_kubeconfig)

    def _path(self, path: StrPath) -> str:
        """Return where a file that the user named is. The pytest plugin also looks in the project's root."""
        return os.fspath(path)

    def _host_state(self) -> HostState:
        running = [started for started in self.started if started.process.poll() is None]
        variables = dict(self._variables)
        if self._scenario_kubeconfig:  # The explorer's proxy lasts only for one run.
            variables["KUBECONFIG"] = str(self.cluster_dir.kubeconfig)
        paused = set[int]().union(*(started._paused() for started in running))  # noqa: SLF001
        return HostState(variables, running, paused)


def own_variables(cluster_dir: layout.Layout) -> dict[str, str]:
    return {
        "KUBECONFIG": str(confinement.kubeconfig() or cluster_dir.kubeconfig),
        "KUBETTE_HOME": str(cluster_dir.root.parent),
        "KUBECACHEDIR": str(cluster_dir.root / "kubectl-cache"),
    }
