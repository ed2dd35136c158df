"""Waits until a cluster's API responds and every node is Ready *now*. A node that lost power stays Ready for a while.

The limits stretch while one of the given processes is working: see `stdx.patience`.
Without processes, a limit is exact. A wait ends with CommandError when the cluster's disk is full or read-only.
"""

import asyncio
import contextlib
import functools
import math
from collections.abc import Awaitable, Callable
from pathlib import Path
from typing import Generic, TypeVar

from kubette.apimachinery import k8s, meta
from kubette.apimachinery.objects import Kind
from kubette.client import reflector, resources, rest
from kubette.client.kubeconfig import from_file
from kubette.cluster import causes
from kubette.stdx import go_time, patience, tasks
from kubette.stdx.mappings import get_in

LEASE_NAMESPACE = "kube-node-lease"
API_PAUSE_S = 0.1
T = TypeVar("T")
_IsDone = Callable[[k8s.Node | None, k8s.Lease | None, float], bool]


class _Mirror(Generic[Kind]):
    def __init__(self, changed: Callable[[], None]) -> None:
        self.objects: dict[str, Kind] = {}
        self._changed = changed

    def replace(self, objects: list[Kind]) -> None:
        self.objects = {obj["metadata"]["name"]: obj for obj in objects}
        self._changed()

    def apply(self, kind: str, obj: Kind) -> None:
        if kind == "DELETED":
            self.objects.pop(obj["metadata"]["name"], None)
        else:
            self.objects[obj["metadata"]["name"]] = obj
        self._changed()


def is_ready(node: k8s.Node | None, lease: k8s.Lease | None, since: float, needs_network: bool = True) -> bool:
    """Return whether a node is Ready and has renewed its lease after `since`, the Unix time of its machine's start.

    Without `needs_network`, a node that is waiting for a network plugin counts as ready too.
    """
    ready = meta.condition(node or {}, "Ready") or {}
    lacks_network = "NetworkPluginNotReady" in ready.get("message", "")
    if ready.get("status") != "True" and (needs_network or not lacks_network):
        return False
    return _is_renewed(lease, since)


def _is_renewed(lease: k8s.Lease | None, since: float) -> bool:
    renewed = get_in(lease, "spec", "renewTime")
    return bool(renewed) and go_time.parse_datetime(str(renewed)).timestamp() >= since


async def while_writable(directory: Path, waiting: Awaitable[T]) -> T:
    """Return the result of a wait. Raise CommandError as soon as the disk of `directory` is full or read-only."""

    async def watch_disk() -> None:
        while True:
            await asyncio.sleep(causes.DISK_CHECK_PERIOD_S)
            causes.check_disk(directory)

    async with tasks.Scope() as scope:
        scope.start(watch_disk())
        return await waiting


async def _wait_nodes(
    kubeconfig: Path, since: dict[str, float], timeout_s: float, processes: patience.Processes, is_done: _IsDone
) -> list[str]:
    changed = asyncio.Event()
    nodes = _Mirror[k8s.Node](changed.set)
    leases = _Mirror[k8s.Lease](changed.set)

    def waiting() -> list[str]:
        return [
            name
            for name, start in since.items()
            if not is_done(nodes.objects.get(name), leases.objects.get(name), start)
        ]

    async with rest.Client(from_file(str(kubeconfig)), user_agent="kubette") as api, tasks.Scope() as scope:
        scope.start(reflector.Reflector(api, resources.NODES, nodes).run())
        scope.start(reflector.Reflector(api, resources.LEASES, leases, namespace=LEASE_NAMESPACE).run())
        try:
            async with patience.timeout(timeout_s, processes) as deadline:
                fewest = len(since)
                while late := waiting():
                    if len(late) < fewest:
                        fewest = len(late)
                        deadline.renew()
                    await changed.wait()
                    changed.clear()
        except TimeoutError:
            pass
        return waiting()


def wait_nodes(
    kubeconfig: Path,
    since: dict[str, float],
    timeout_s: float,
    processes: patience.Processes = tuple,
    needs_network: bool = True,
) -> list[str]:
    """Wait until each node is Ready and has been alive after its time in `since`. Return those that are late.

    The limit begins again whenever another node has become Ready.
    """
    waiting = _wait_nodes(
        kubeconfig, since, timeout_s, processes, functools.partial(is_ready, needs_network=needs_network)
    )
    return asyncio.run(while_writable(kubeconfig.parent, waiting))


def wait_heartbeats(
    kubeconfig: Path, since: dict[str, float], timeout_s: float, processes: patience.Processes
) -> list[str]:
    """Like `wait_nodes`, for nodes that need not be Ready."""
    waiting = _wait_nodes(kubeconfig, since, timeout_s, processes, lambda _, lease, start: _is_renewed(lease, start))
    return asyncio.run(while_writable(kubeconfig.parent, waiting))


async def _wait_api(kubeconfig: Path, timeout_s: float, processes: patience.Processes) -> str:
    last = "no answer"
    with contextlib.suppress(TimeoutError):
        async with (
            patience.timeout(timeout_s, processes),
            rest.Client(from_file(str(kubeconfig)), user_agent="kubette", timeout_s=5.0) as api,
        ):
            # The limit is outside the loop, so that it also ends a request that hangs.
            async for _ in patience.Deadline(math.inf, processes=tuple).attempts(API_PAUSE_S):
                try:
                    await api.list(resources.NODES, limit=1)
                    return ""
                except rest.FAILURES as error:
                    last = str(error) or type(error).__name__
    return last


def wait_api(kubeconfig: Path, timeout_s: float, processes: patience.Processes = tuple) -> str:
    """Wait until the API responds to the administrator. Return an empty string, or else the last failure."""
    return asyncio.run(while_writable(kubeconfig.parent, _wait_api(kubeconfig, timeout_s, processes)))
