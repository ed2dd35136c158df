"""Runs the post-start hooks, under upstream's names, once the server listens. Each hook is retried until it succeeds,
and its health check fails until then.

A hook's writes pass through admission, so a webhook can refuse them. As upstream, that has three outcomes. A vital hook
ends the server after a while. A hook that upstream runs in the background is healthy after its first attempt. Any other
hook keeps the server unhealthy.
"""

import asyncio
import socket
from collections.abc import Awaitable, Callable, Mapping, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any, NamedTuple

from kubette.api import default_roles, kinds
from kubette.apimachinery import k8s, meta
from kubette.apimachinery.status import ApiError
from kubette.component_base import logs
from kubette.component_base.run import AbortError
from kubette.etcd_client import Client, EtcdError
from kubette.kube_apiserver.bootstrap import dangling_flow_schemas, flow_control, identity_lease, objects
from kubette.kube_apiserver.bootstrap.default_service_cidr import DefaultServiceCIDR
from kubette.kube_apiserver.bootstrap.kubernetes_service import KubernetesService
from kubette.kube_apiserver.bootstrap.loopback import OPTIONS, Loopback
from kubette.kube_apiserver.bootstrap.master_leases import REFRESH_S
from kubette.kube_apiserver.config import Config
from kubette.kube_apiserver.core import Core
from kubette.kube_apiserver.healthz import Check
from kubette.stdx import polling
from kubette.stdx.clock import SYSTEM_CLOCK
from kubette.stdx.tasks import Scope, together

log = logs.logger(__name__)

RETRY_S = 0.5
HOLD_S_MAX = 2.0  # A hook may be waiting for a webhook that needs this server.
# Transient errors: a namespace that does not exist yet, a race with another server, or an unreachable etcd.
PASSING_CODES = (404, 409, 503, 504)
SERVICE_CIDR_PERIOD_S = 10.0  # upstream's defaultservicecidr controller
NAMESPACES_PERIOD_S = 60.0  # upstream's systemnamespaces controller

# The tasks behind these hooks start together with the server, so the hooks have finished as soon as the others begin.
STARTED_WITH_THE_SERVER = (
    "start-apiserver-admission-initializer",
    "generic-apiserver-start-informers",
    "priority-and-fairness-config-consumer",
    "priority-and-fairness-filter",
    "start-apiextensions-informers",
    "start-apiextensions-controllers",
    "start-service-ip-repair-controllers",
    "start-kube-aggregator-informers",
    "storage-object-count-tracker-hook",
    "apiservice-discovery-controller",
    "kube-apiserver-autoregistration",
    "apiservice-openapi-controller",
    "apiservice-openapiv3-controller",
)
_AVAILABILITY_HOOKS = ("apiservice-status-local-available-controller", "apiservice-status-remote-available-controller")
_TWO_AVAILABILITY_HOOKS_SINCE = 31
STORAGE_READINESS_SINCE = 36
_FLOW_CONTROL_GROUP = "flowcontrol.apiserver.k8s.io"
_FLOW_CONTROL_HOOK = "priority-and-fairness-config-producer"
_FLOW_CONTROL_PERIOD_S = 60.0
_OF_PRODUCER = replace(OPTIONS, manager="api-priority-and-fairness-config-producer-v1")
NAMESPACES_HOOK = "start-system-namespaces-controller"
SERVICE_CIDR_HOOK = "start-kubernetes-service-cidr-controller"
SERVICE_HOOKS = (SERVICE_CIDR_HOOK, "bootstrap-controller")  # The Service needs its range.
AGGREGATOR_GROUP = "apiregistration.k8s.io"
_RBAC_HOOK = "rbac/bootstrap-roles"
_PRIORITY_CLASSES_HOOK = "scheduling/bootstrap-system-priority-classes"
_AUTHENTICATION_INFO_HOOK = "start-cluster-authentication-info-controller"
_LEGACY_TOKENS_HOOK = "start-legacy-token-tracking-controller"
_BACKGROUND_HOOKS = (NAMESPACES_HOOK, _AUTHENTICATION_INFO_HOOK, _LEGACY_TOKENS_HOOK)

Hook = Callable[[], Awaitable[None]]


class _Vital(NamedTuple):
    """How long a hook may keep failing, and the error with which it then ends the server."""

    patience_s: float
    error: str


_VITAL_HOOKS = {
    _RBAC_HOOK: _Vital(30.0, "unable to initialize roles: timed out waiting for the condition"),
    _PRIORITY_CLASSES_HOOK: _Vital(
        30.0, "unable to add default system priority classes: timed out waiting for the condition"
    ),
    _FLOW_CONTROL_HOOK: _Vital(300.0, "unable to initialize APF bootstrap configuration: context deadline exceeded"),
}


def _read(path: str) -> str:
    return Path(path).read_text() if path else ""


async def _started() -> None:
    """Do nothing, for a hook that has nothing to wait for."""


class PostStart:
    """The hooks of one server."""

    def __init__(self, core: Core, client: Client, config: Config) -> None:
        self._core = core
        self._loopback = Loopback(core)
        self._done: set[str] = set()
        self._attempted: set[str] = set()
        self._may_serve = asyncio.Event()
        self._service: KubernetesService | None = None
        self._client = client
        self._config = config
        self._refreshing: asyncio.Task[None] | None = None
        self._hooks: dict[str, Hook] = dict.fromkeys(STARTED_WITH_THE_SERVER, _started)
        if core.resources.table.minor >= _TWO_AVAILABILITY_HOOKS_SINCE:
            self._hooks |= dict.fromkeys(_AVAILABILITY_HOOKS, _started)
        else:
            self._hooks["apiservice-status-available-controller"] = _started
        if core.resources.table.minor >= STORAGE_READINESS_SINCE:
            self._hooks["storage-readiness"] = self._storage
        self._hooks[NAMESPACES_HOOK] = self._namespaces
        if core.identity.rbac is not None:
            self._hooks[_RBAC_HOOK] = self._rbac
        self._hooks[_PRIORITY_CLASSES_HOOK] = self._priority_classes
        self._hooks[_FLOW_CONTROL_HOOK] = self._flow_control
        self._hooks["apiservice-registration-controller"] = self._api_services
        self._hooks[_AUTHENTICATION_INFO_HOOK] = self._authentication_info
        self._hooks[_LEGACY_TOKENS_HOOK] = self._legacy_tokens
        if core.resources.by_group("networking.k8s.io", "servicecidrs") is not None:
            self._hooks[SERVICE_CIDR_HOOK] = DefaultServiceCIDR(
                core, config.service_range, config.secondary_service_range
            ).reconcile
        self._lease: identity_lease.IdentityLease | None = None
        leases = core.resources.by_group(identity_lease.GROUP, identity_lease.RESOURCE)
        if leases is not None and core.features["APIServerIdentity"]:
            self._lease = identity_lease.IdentityLease(core, leases, socket.gethostname())
            self._hooks |= dict.fromkeys(identity_lease.HOOKS, _started)
        if core.identity.tokens is not None:
            core.identity.tokens.legacy.write = self._write_secret
        if config.options.endpoint_reconciler_type != "none":
            self._hooks["bootstrap-controller"] = self._kubernetes

    def checks(self) -> dict[str, Check]:
        checks = {f"poststarthook/{name}": self._check(name) for name in self._hooks}
        checks["autoregister-completion"] = self._check("apiservice-registration-controller")
        return checks

    def _check(self, name: str) -> Check:
        async def check() -> str | None:
            passed = self._attempted if name in _BACKGROUND_HOOKS else self._done
            return None if name in passed else "not finished"

        return check

    def start(self, scope: Scope, port: int) -> None:
        self._service = KubernetesService(self._config, self._loopback, self._client, port)
        scope.start(self._run(scope), "post-start-hooks")
        scope.start(self._limit_hold(), "post-start-hold")
        scope.start(self._keep(NAMESPACES_HOOK, NAMESPACES_PERIOD_S), "system-namespaces")
        scope.start(self._keep(_FLOW_CONTROL_HOOK, _FLOW_CONTROL_PERIOD_S), "default-flow-control")
        if SERVICE_CIDR_HOOK in self._hooks:
            scope.start(self._keep(SERVICE_CIDR_HOOK, SERVICE_CIDR_PERIOD_S), "default-service-cidr")
        if "bootstrap-controller" in self._hooks:
            self._refreshing = scope.start(self._keep("bootstrap-controller", REFRESH_S), "kubernetes-service")

    async def hold(self) -> None:
        """Make a request wait for the hooks' first attempts, but only in the server's first moments.

        Without the default roles nearly every client would be refused, and would back off for longer than this takes.
        """
        await self._may_serve.wait()

    async def _limit_hold(self) -> None:
        await asyncio.sleep(HOLD_S_MAX)
        self._may_serve.set()

    async def _run(self, scope: Scope) -> None:
        began = SYSTEM_CLOCK.monotonic()
        async for _ in polling.Attempts(pause=RETRY_S):
            await self._attempt_unfinished()
            self._check_vital_hooks(SYSTEM_CLOCK.monotonic() - began)
            self._may_serve.set()
            if len(self._done) == len(self._hooks):
                break
        if self._lease is not None:
            scope.start(self._lease.run(), "identity-lease")
        for resource in dangling_flow_schemas.RESOURCES:
            scope.start(dangling_flow_schemas.follow(self._core, resource), f"dangling-{resource}")

    def _check_vital_hooks(self, elapsed_s: float) -> None:
        """Raise AbortError if a vital hook has been failing for too long."""
        for name, vital in _VITAL_HOOKS.items():
            if name in self._hooks and name not in self._done and elapsed_s >= vital.patience_s:
                raise AbortError(f'PostStartHook "{name}" failed: {vital.error}')

    async def _attempt_unfinished(self) -> None:
        """Try the unfinished hooks.

        Most hooks need only the namespaces. They run side by side, so that etcd syncs their writes together.
        """
        await self._attempt_in_order([NAMESPACES_HOOK])
        others = [[name] for name in self._hooks if name not in (NAMESPACES_HOOK, *SERVICE_HOOKS)]
        await together(self._attempt_in_order(names) for names in (SERVICE_HOOKS, *others))

    async def _attempt_in_order(self, names: Sequence[str]) -> None:
        for name in names:
            if name not in self._hooks or name in self._done:
                continue
            if await self._attempt(name, self._hooks[name]):
                self._done.add(name)
            self._attempted.add(name)

    async def _keep(self, name: str, period_s: float) -> None:
        while True:
            await asyncio.sleep(period_s)
            if name in self._done:
                await self._attempt(name, self._hooks[name])

    async def _attempt(self, name: str, hook: Hook) -> bool:
        try:
            await hook()
            return True
        except (ApiError, EtcdError) as error:
            log.error("Failed to run post-start hook", err=error, hook=name)
            return False

    async def withdraw(self, patience_s: float | None = None) -> None:
        """Take this server out of the endpoints of `kubernetes`, if etcd can be reached within `patience_s`."""
        if self._refreshing is not None:
            self._refreshing.cancel()  # It would put the server back while that finishes its requests.
        if self._service is None or "bootstrap-controller" not in self._done:
            return
        service = self._service

        async def withdraw() -> None:
            await self._client.range(b"\0", limit=1, keys_only=True, patience_s=patience_s)
            await service.withdraw()

        await self._attempt("withdraw", withdraw)

    async def _storage(self) -> None:
        """A request waits for its watch cache, so storage is ready when etcd responds."""
        await self._core.feed.probe()

    async def _namespaces(self) -> None:
        await self._loopback.ensure_all(
            "", "namespaces", [objects.namespace(name) for name in objects.SYSTEM_NAMESPACES]
        )

    async def _priority_classes(self) -> None:
        await self._loopback.ensure_all("scheduling.k8s.io", "priorityclasses", objects.priority_classes())

    async def _flow_control(self) -> None:
        await self._restore_flow_control("prioritylevelconfigurations", flow_control.priority_levels())
        minor = self._core.resources.table.minor
        await self._restore_flow_control("flowschemas", flow_control.flow_schemas(minor))

    async def _restore_flow_control(self, resource: str, defaults: Sequence[Mapping[str, Any]]) -> None:
        group = _FLOW_CONTROL_GROUP

        async def write(default: Mapping[str, Any], stored: dict[str, Any] | None) -> None:
            if stored is None:
                await self._loopback.create_unless_taken(group, resource, default, _OF_PRODUCER)
            elif (restored := flow_control.restored(default, stored)) != stored:
                await self._loopback.update(group, resource, restored, opts=_OF_PRODUCER)

        await together(map(write, defaults, await self._loopback.get_all(group, resource, defaults)))
        for stored in flow_control.unwanted(await self._core.lister.list(group, resource), defaults):
            await self._loopback.delete(group, resource, "", meta.name(stored))

    async def _rbac(self) -> None:
        defaults = default_roles.of_release(self._core.release, self._core.features)
        for kinds_of_step in (("ClusterRole", "Role"), ("ClusterRoleBinding", "RoleBinding")):
            await together(self._reconcile(kind, defaults) for kind in kinds_of_step)

    async def _reconcile(self, kind: str, defaults: list[dict[str, Any]]) -> None:
        """Write those default roles or bindings of one kind that are missing or need a repair."""
        group = "rbac.authorization.k8s.io"
        resource = kind.lower() + "s"
        wanted = [one for one in defaults if one["kind"] == kind]
        stored = await self._loopback.get_all(group, resource, wanted)

        async def write(one: dict[str, Any], current: dict[str, Any] | None) -> None:
            changed = default_roles.reconciled(one, current)
            if changed is None:
                return
            if current is None:
                await self._loopback.create_unless_taken(group, resource, changed)
            elif changed.get("roleRef") != current.get("roleRef"):  # An update cannot change this field.
                await self._loopback.recreate(group, resource, current, changed)
            else:
                await self._loopback.update(group, resource, changed)

        async def reconcile(one: dict[str, Any], current: dict[str, Any] | None) -> None:
            try:
                await write(one, current)
            except ApiError as error:
                place = f" in {meta.namespace(one)}" if meta.namespace(one) else ""
                subject = f"{kind.lower()}.{group}/{meta.name(one)}{place}"
                raise ApiError(error.code, error.reason, f"unable to reconcile {subject}: {error}") from error

        await together(reconcile(one, current) for one, current in zip(wanted, stored, strict=True))

    async def _api_services(self) -> None:
        table = self._core.resources.table
        wanted = []
        for group in table.groups():
            priority = kinds.GROUP_PRIORITY_MINIMUM.get(group, 16000)
            for version in table.versions(group):
                if group == AGGREGATOR_GROUP:
                    # Upstream's aggregator does not register its own group. A stored cluster may still have that entry.
                    await self._loopback.delete(group, "apiservices", "", f"{version}.{group}")
                else:
                    wanted.append(objects.api_service(group, version, priority, kinds.version_priority(group, version)))
        await self._loopback.ensure_all(AGGREGATOR_GROUP, "apiservices", wanted)
        # An earlier start may have registered versions that --runtime-config has since switched off.
        for api_version in self._config.disabled_group_versions:
            group, _, version = api_version.rpartition("/")
            if self._core.resources.is_built_in(group, version):
                await self._loopback.delete(AGGREGATOR_GROUP, "apiservices", "", f"{version}.{group}")
        await self._unregister_removed_versions()

    async def _unregister_removed_versions(self) -> None:
        """Delete the APIServices that an earlier release has made for versions that this one does not serve."""
        minor = self._core.resources.table.minor
        names = {f"{kind.version}.{kind.group}" for kind in kinds.KINDS if kind.until <= minor}
        removed = [{"metadata": {"name": name}} for name in names]
        for stored in await self._loopback.get_all(AGGREGATOR_GROUP, "apiservices", removed):
            if stored is not None and objects.is_of_built_in_version(stored):
                await self._loopback.delete(AGGREGATOR_GROUP, "apiservices", "", meta.name(stored))

    async def _authentication_info(self) -> None:
        """Publish how aggregated servers authenticate this one. Each API server adds its own settings."""
        options = self._config.options
        wanted = objects.authentication_info(
            _read(options.client_ca_file),
            _read(options.requestheader_client_ca_file),
            {name: getattr(options, name) for name in objects.REQUEST_HEADER},
        )
        if not wanted["data"]:  # As upstream, a server without a CA publishes nothing.
            return
        current = await self._loopback.get("", "configmaps", "kube-system", wanted["metadata"]["name"])
        if current is None:
            await self._loopback.ensure("", "configmaps", wanted)
        elif (changed := objects.joined_authentication_info(current, wanted)) != current:
            await self._loopback.update("", "configmaps", changed)

    async def _legacy_tokens(self) -> None:
        await self._loopback.ensure("", "configmaps", objects.legacy_token_tracking(self._core.now()))

    async def _write_secret(self, secret: k8s.Secret) -> None:
        """Store a token's last-used label. If that fails, the label is written at the token's next use."""
        try:
            await self._loopback.update("", "secrets", secret)
        except (ApiError, EtcdError) as error:
            log.error("Failed to label a service account token with its last use", err=error, secret=meta.key(secret))

    async def _kubernetes(self) -> None:
        assert self._service is not None
        try:
            await self._service.reconcile()
        except ApiError as error:
            if error.code in PASSING_CODES:
                raise
            # The address may be invalid as an endpoint, as loopback is. Or a webhook may be in the way, and only a
            # ready server can remove it.
            log.error("Unhandled Error", err=f"unable to sync kubernetes service: {error}")
