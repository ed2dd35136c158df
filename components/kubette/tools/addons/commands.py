"""List, enable and disable the add-ons of a running cluster. Every failure is a CommandError."""

import asyncio
from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from typing import Protocol, TypeVar

from kubette.client import kubeconfig, rest
from kubette.cluster.errors import CommandError
from kubette.machines import layout
from kubette.tools.addons import ingress, registry
from kubette.tools.addons.addon import Addon, Request
from kubette.tools.addons.site import Site, image_of, is_rolled_out

T = TypeVar("T")


class _Implementation(Protocol):
    """The module of an add-on."""

    ADDON: Addon

    async def enable(self, site: Site, request: Request) -> list[str]: ...

    async def disable(self, site: Site, timeout_s: float) -> None: ...

    async def address(self, site: Site) -> str: ...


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


def enable(cluster_dir: layout.Layout, name: str, request: Request) -> list[str]:
    """Wait until the add-on responds on the host, and return the lines that say where."""
    return _run(cluster_dir, f'enable add-on "{name}"', lambda site: _IMPLEMENTATIONS[name].enable(site, request))


def disable(cluster_dir: layout.Layout, name: str, timeout_s: float) -> None:
    _run(cluster_dir, f'disable add-on "{name}"', lambda site: _IMPLEMENTATIONS[name].disable(site, timeout_s))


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
        config = kubeconfig.from_file(str(cluster_dir.kubeconfig))
        async with rest.Client(config, user_agent="kubette-addon") as client:
            return await work(Site(cluster_dir, cluster, client))

    try:
        return asyncio.run(connected())
    except (*rest.FAILURES, kubeconfig.KubeconfigError) as error:
        raise CommandError(f"cannot {purpose}: {error}") from error
