"""Follows APIServices: whether their servers respond, and what they serve, which goes into the catalogue.

Each API server goes by its own probes. It writes the condition after a probe only, so two that disagree do not
overwrite each other in a tight loop.
"""

import asyncio
from collections.abc import Awaitable, Callable
from dataclasses import dataclass, replace
from functools import partial

import orjson

from kubette.apimachinery import meta, status
from kubette.component_base import error_text, logs
from kubette.kube_apiserver.catalogue import openapi_protobuf
from kubette.kube_apiserver.catalogue.remote import RemoteAPI
from kubette.kube_apiserver.connections import Unreachable
from kubette.kube_apiserver.core import Core
from kubette.kube_apiserver.extensions.aggregation import descriptions, registration
from kubette.kube_apiserver.extensions.aggregation.backends import Backends, Route
from kubette.kube_apiserver.extensions.aggregation.registration import API_SERVICES, DEFINITIONS
from kubette.kube_apiserver.extensions.services import Address
from kubette.kube_apiserver.kinds.apiregistration import conditions
from kubette.kube_apiserver.kinds.apiregistration.conditions import Availability
from kubette.kube_apiserver.pending_work import PendingWork
from kubette.stdx.backoff import Backoff
from kubette.stdx.tasks import Scope, guard

log = logs.logger(__name__)

PERIOD_S = 30.0
RETRY = Backoff(base_s=0.2, cap_s=10.0, factor=2.0, jitter=0.1)
PAUSE_S = 0.05  # endpoints change in bursts
OPENAPI_PERIOD_S = 300.0  # It is also fetched whenever the endpoints or the resources change.


@dataclass(slots=True)
class Remote:
    """One APIService that names a Service."""

    uid: str
    route: Route
    api: RemoteAPI
    is_available: bool = False
    openapi_due: float = float("-inf")


class Aggregator:
    """Follows the APIServices. Without `follows_remotes`, one that names a Service is never dialled."""

    def __init__(self, core: Core, backends: Backends, follows_remotes: bool) -> None:
        self._core = core
        self._follows_remotes = follows_remotes
        self._backends = backends
        self._remotes: dict[str, Remote] = {}
        self._probes: dict[str, asyncio.Task[None]] = {}
        self._losses = core.metrics.counter(
            "aggregator_unavailable_apiservice_total",
            "How often each APIService has become unavailable.",
            ("name", "reason"),
        )

    def route(self, group: str, version: str) -> Route | None:
        """Return the route to a group-version, or None while it is not available."""
        remote = self._remotes.get(f"{version}.{group}")
        return remote.route if remote is not None and remote.is_available else None

    async def run(self) -> None:
        try:
            async with Scope() as scope:
                self._after_changes(
                    scope,
                    "APIServiceRegistrationController",
                    partial(self._reroute, scope),
                    API_SERVICES,
                    ("", "services"),
                    ("discovery.k8s.io", "endpointslices"),
                )
                self._after_changes(
                    scope, "autoregister", partial(registration.reconcile, self._core), API_SERVICES, DEFINITIONS
                )
                await scope.wait()
        finally:
            await self._backends.connections.close()

    def _after_changes(
        self, scope: Scope, name: str, work: Callable[[], Awaitable[None]], *resources: tuple[str, str]
    ) -> None:
        changed = PendingWork(name, self._core.queues, self._core.clock)

        async def repeat() -> None:
            changed.set()
            while True:
                await changed.run_when_due(work)
                await asyncio.sleep(PAUSE_S)

        scope.start(guard(repeat, _report), "aggregator")
        for group, resource in resources:
            watch = partial(self._core.signal_changes, group, resource, changed, OPENAPI_PERIOD_S)
            scope.start(guard(watch, _report), f"aggregator {resource}")

    async def _reroute(self, scope: Scope) -> None:
        if not self._follows_remotes:
            return
        stored = [one for one in await self._core.lister.list(*API_SERVICES) if one["spec"].get("service")]
        wanted = {meta.name(one): (meta.uid(one), await self._backends.route(one["spec"])) for one in stored}
        for name, remote in self._remotes.items():
            if wanted.get(name) != (remote.uid, remote.route):
                self._probes.pop(name).cancel()
        self._remotes = {name: one for name, one in self._remotes.items() if name in wanted}
        for name in wanted.keys() - self._probes.keys():
            self._remotes[name] = _rerouted(self._remotes.get(name), *wanted[name])
            self._probes[name] = scope.start(guard(partial(self._follow, name, self._remotes[name]), _report), name)
        self._publish()

    def _publish(self) -> None:
        self._core.catalogue.replace_remote(self._remotes[name].api for name in sorted(self._remotes))

    async def _follow(self, name: str, remote: Remote) -> None:
        failures = 0
        while True:
            found = remote.route.fault or await self._probe(remote)
            remote.is_available = found.is_available
            if not found.is_available:
                remote.api = replace(remote.api, is_current=False)
            # Do this before writing the condition, so that a client that waits for it finds the kinds.
            self._publish()
            if (stored := await self._core.lister.get(*API_SERVICES, "", name)) is not None:
                await registration.report(self._core, stored, found)
                if meta.is_condition_true(stored, "Available") and not found.is_available:
                    self._losses.inc(name, found.reason)
            failures = 0 if found.is_available or remote.route.fault else failures + 1
            await asyncio.sleep(RETRY.delay(failures - 1, self._core.rng) if failures else PERIOD_S)

    async def _probe(self, remote: Remote) -> Availability:
        try:
            address, listed = await self._backends.probe(remote.route)
        except Unreachable as error:
            return Availability("FailedDiscoveryCheck", str(error))
        try:
            resources = descriptions.resources(listed)
        except ValueError as error:
            log.error("Failed to read the discovery of an aggregated API", path=remote.route.root, err=error)
            remote.api = replace(remote.api, is_current=False)
            return conditions.PASSED
        if resources != remote.api.resources or self._core.clock.monotonic() >= remote.openapi_due:
            await self._download_openapi(remote, address)
        remote.api = replace(remote.api, resources=resources, is_current=True)
        return conditions.PASSED

    async def _download_openapi(self, remote: Remote, address: Address) -> None:
        paths = ("/openapi/v2", f"/openapi/v3{remote.route.root}")
        v2, v3 = await asyncio.gather(*(self._backends.document(remote.route, address, path) for path in paths))
        remote.api = replace(remote.api, openapi_v2=v2 if v2 and _can_be_merged(v2) else b"", openapi_v3=v3)
        remote.openapi_due = self._core.clock.monotonic() + OPENAPI_PERIOD_S


def _rerouted(former: Remote | None, uid: str, route: Route) -> Remote:
    """Apply a new route but keep the known state until the next probe, so that a rolling update interrupts nothing."""
    spec = route.spec
    api = RemoteAPI(spec.get("group", ""), spec["version"], spec["groupPriorityMinimum"], spec["versionPriority"])
    if former is None:
        return Remote(uid, route, api)
    known = replace(former.api, group_priority=api.group_priority, version_priority=api.version_priority)
    return Remote(uid, route, known, former.is_available and route.fault is None)


def _can_be_merged(openapi_v2: bytes) -> bool:
    """Return whether a document can be merged into the OpenAPI v2 document by which kubectl validates.

    The protobuf encoder trusts its input, so the check is to try encoding the document.
    """
    try:
        theirs = orjson.loads(openapi_v2)
        openapi_protobuf.document(theirs)
        return all(isinstance(theirs.get(section, {}), dict) for section in ("paths", "definitions", "parameters"))
    except (AttributeError, LookupError, TypeError, ValueError) as error:
        log.error("Failed to read the OpenAPI document of an aggregated API", err=error_text.of_document(error))
        return False


def _report(error: BaseException) -> None:
    if not status.is_conflict(error):  # another server was faster
        log.error("Failed to follow APIServices", err=error)
