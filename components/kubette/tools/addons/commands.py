"""List, enable and disable the add-ons of a running cluster. Every failure is a CommandError."""

import asyncio
from collections.abc import Awaitable, Callable
from dataclasses import dataclass, field
from pathlib import Path
from typing import Protocol, TypeVar

from kubette.apimachinery import k8s
from kubette.client import kubeconfig, rest
from kubette.cluster import causes
from kubette.cluster.access import admin_kubeconfig
from kubette.cluster.errors import CommandError
from kubette.cluster.operations import report, session
from kubette.cluster.operations.operation import TRANSIENT, Needs, Operation, Steps
from kubette.cluster.progress import Progress
from kubette.cluster.provision import readiness
from kubette.machines import layout
from kubette.tools.addons import ingress, objects, registry
from kubette.tools.addons.addon import Addon, Request
from kubette.tools.addons.site import Site, image_of, is_rolled_out

T = TypeVar("T")


class _Implementation(Protocol):
    """The module of an add-on."""

    ADDON: Addon

    async def enable(self, site: Site, request: Request) -> list[str]: ...

    async def disable(self, site: Site, timeout_s: float) -> None: ...

    async def address(self, site: Site) -> str: ...

    def all_objects(self, site: Site) -> list[k8s.KubeObject]: ...


_IMPLEMENTATIONS: dict[str, _Implementation] = {"ingress": ingress, "registry": registry}
NAMES = tuple(_IMPLEMENTATIONS)


@dataclass(frozen=True, slots=True)
class State:
    name: str
    status: str  # "disabled", "not ready" or "enabled"
    address: str
    image: str
    description: str


def states(cluster_dir: layout.Layout) -> list[State]:
    async def read(site: Site) -> list[State]:
        return [await _state(site, implementation) for implementation in _IMPLEMENTATIONS.values()]

    return _run(cluster_dir, "list the add-ons", read)


@dataclass
class _Change(Operation):
    """The enabling or disabling of one add-on. `intact` is the number of the add-on's objects beforehand.

    An add-on that does not become ready, or does not go away, is an outcome and not an interruption. Its objects stay
    for inspection, and `failure` has the reason.
    """

    name: str
    timeout_s: float
    intact: int
    failure: CommandError | None = field(default=None, kw_only=True, metadata=TRANSIENT)

    def needs(self) -> Needs:
        return Needs.API

    def _attempt(self, work: Callable[[], None]) -> None:
        try:
            work()
        except CommandError as error:
            causes.check_disk(self.cluster_dir.root)
            self.failure = error
            if self.is_resumed:
                self.progress.warn(str(error))

    def _disable(self) -> None:
        disable = _IMPLEMENTATIONS[self.name].disable
        _run(self.cluster_dir, f'disable add-on "{self.name}"', lambda site: disable(site, self.timeout_s))


@dataclass
class Enable(_Change):
    image: str
    port: int
    gateway_api_file: str
    lines: list[str] = field(default_factory=list, metadata=TRANSIENT)

    def command(self) -> str:
        return f"addon enable {self.name}"

    def steps(self) -> Steps:
        return {"enable": lambda: self._attempt(self._enable)}

    def is_committed(self) -> bool:
        """Return whether the add-on was already enabled. Its earlier settings are not kept, so there is no undo."""
        return self.intact > 0

    def loss(self) -> str:
        if self.intact or (self.cluster_dir.is_running() and not _count_intact(self.cluster_dir, self.name)):
            return ""
        return "the add-on with its data"

    def undo(self) -> None:
        if not self.intact:
            self._disable()

    def _enable(self) -> None:
        file = Path(self.gateway_api_file) if self.gateway_api_file else None
        request = Request(self.image, self.port, file, self.timeout_s)
        enable = _IMPLEMENTATIONS[self.name].enable
        self.lines = _run(self.cluster_dir, f'enable add-on "{self.name}"', lambda site: enable(site, request))


@dataclass
class Disable(_Change):
    def command(self) -> str:
        return f"addon disable {self.name}"

    def steps(self) -> Steps:
        return {"disable": lambda: self._attempt(self._disable)}

    def is_committed(self) -> bool:
        return _count_intact(self.cluster_dir, self.name) < self.intact

    def undo(self) -> None:
        """Nothing has changed before the commit, and what has been deleted cannot come back."""


def enable(cluster_dir: layout.Layout, name: str, request: Request) -> list[str]:
    """Wait until the add-on responds on the host, and return the lines that say where."""
    report.load(cluster_dir).refuse_if_copy(f'enable add-on "{name}"')
    progress = Progress()
    file = str(request.gateway_api_file.absolute()) if request.gateway_api_file else ""
    with session.recovered(cluster_dir, progress) as current:
        intact = _count_intact(cluster_dir, name, "enable")
        operation = Enable(cluster_dir, progress, name, request.timeout_s, intact, request.image, request.port, file)
        current.run(operation)
    if operation.failure:
        raise operation.failure
    return operation.lines


def disable(cluster_dir: layout.Layout, name: str, timeout_s: float) -> None:
    progress = Progress()
    with session.recovered(cluster_dir, progress) as current:
        operation = Disable(cluster_dir, progress, name, timeout_s, _count_intact(cluster_dir, name, "disable"))
        current.run(operation)
    if operation.failure:
        raise operation.failure


def adapt_to_fork(fork_dir: layout.Layout) -> None:
    """Change what the add-ons of a new fork still say about the original."""
    fork = fork_dir.load()
    if fork.abilities.is_installed_by_kubette:
        _run(fork_dir, "announce the fork's registry", registry.announce_in_fork)


def _count_intact(cluster_dir: layout.Layout, name: str, verb: str = "read") -> int:
    all_objects = _IMPLEMENTATIONS[name].all_objects
    return _run(
        cluster_dir, f'{verb} add-on "{name}"', lambda site: objects.count_intact(site.client, all_objects(site))
    )


async def _state(site: Site, implementation: _Implementation) -> State:
    addon = implementation.ADDON
    deployment = await site.deployment(addon)
    if deployment is None:
        return State(addon.name, "disabled", "", addon.image, addon.description)
    status = "enabled" if is_rolled_out(deployment) else "not ready"
    return State(addon.name, status, await implementation.address(site), image_of(deployment), addon.description)


def _run(cluster_dir: layout.Layout, purpose: str, work: Callable[[Site], Awaitable[T]]) -> T:
    cluster = cluster_dir.load()
    if not cluster_dir.is_running():
        raise CommandError(f'cannot {purpose}: cluster "{cluster.name}" is stopped; start it with "kubette up"')

    async def connected() -> T:
        config = kubeconfig.from_file(str(admin_kubeconfig.of_cluster(cluster_dir, cluster_dir.load())))
        async with rest.Client(config, user_agent="kubette-addon") as client:
            return await work(Site(cluster_dir, cluster, client))

    try:
        return asyncio.run(readiness.while_writable(cluster_dir.root, connected()))
    except (*rest.FAILURES, kubeconfig.KubeconfigError) as error:
        raise CommandError(f"cannot {purpose}: {error}") from error
