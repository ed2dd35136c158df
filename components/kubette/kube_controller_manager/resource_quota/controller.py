"""Recomputes what namespaces use of their quotas: when a quota changes, when something that it counts comes or goes,
and every --resource-quota-sync-period.

Admission has counted an object before it is stored; this controller repairs the sum and subtracts deleted objects.
"""

import asyncio
from collections.abc import Mapping
from typing import Any

from kubette.api import device_quota
from kubette.api.quota import CLAIMS
from kubette.apimachinery import k8s, meta
from kubette.apimachinery.objects import Object
from kubette.client import resources
from kubette.client.controller import DONE, Result
from kubette.client.informer import Handler, Informer
from kubette.client.resources import Resource
from kubette.client.store import by_namespace
from kubette.kube_controller_manager import objects
from kubette.kube_controller_manager.context import Context
from kubette.kube_controller_manager.resource_quota import usage
from kubette.stdx import cluster_time, derived
from kubette.stdx.tasks import Scope

NAMESPACE = "namespace"
# Several objects often come or go together; and what admission has just counted may not be in our caches yet.
SETTLE_S = 0.3


class ResourceQuotaController:
    def __init__(self, context: Context) -> None:
        self._client = context.client_of("resourcequota-controller")
        self._context = context
        self._period_s = context.options.resource_quota_sync_period
        self._quotas = context.informer(resources.RESOURCEQUOTAS, {NAMESPACE: by_namespace})
        self._controller = context.controller(
            "resource_quota_controller_resource_changes",
            self.reconcile,
            (self._quotas,),
            context.options.concurrent_resource_quota_syncs,
        )
        self._quotas.add_handler(Handler(self._controller.enqueue, self._quota_updated))
        self._caches: dict[str, Informer[Any]] = {}  # of the kinds that some quota counts, by group-resource
        self._removed = derived.Set[str]()  # kinds that were counted and then ceased to be served
        self._monitors: dict[str, asyncio.Task[None]] = {}
        self._kinds = context.served_kinds()
        self._kinds.on_change(self._kinds_changed)

    def _quota_updated(self, old: k8s.ResourceQuota, new: k8s.ResourceQuota) -> None:
        if objects.spec(old) != objects.spec(new):
            self._controller.enqueue(new)

    def _changed(self, obj: Object) -> None:
        for quota in self._quotas.store.by_index(NAMESPACE, meta.namespace(obj)):
            self._controller.enqueue_after(meta.key(quota), SETTLE_S)

    def _updated(self, old: Object, new: Object) -> None:
        # Skip updates that do not affect usage. Otherwise every heartbeat would cause a recount.
        has_quota = self._quotas.store.by_index(NAMESPACE, meta.namespace(new))
        if has_quota and usage.counted_part(old) != usage.counted_part(new):
            self._changed(new)

    async def run(self) -> None:
        async with Scope() as scope:
            scope.start(self._resync(), "quota resync")
            scope.start(self._controller.run(), "quota")
            await scope.wait()

    async def _resync(self) -> None:
        while True:
            await cluster_time.sleep(self._period_s)
            self._enqueue_all()

    def _enqueue_all(self) -> None:
        for quota in self._quotas.list():
            self._controller.enqueue(quota)

    async def reconcile(self, key: str) -> Result:
        quota = self._quotas.get(key)
        if quota is None:
            return DONE
        hard = objects.spec(quota).get("hard") or {}
        await self._kinds.wait_known()
        needed = usage.needed_resources(hard)
        extends_claims = self._extends_claims(hard)
        if extends_claims:
            needed |= {CLAIMS, usage.DEVICE_CLASSES}
        caches = {name: self._caches.get(name) or self._follow(name) for name in sorted(needed)}
        filled = {name: cache for name, cache in caches.items() if cache is not None and cache.has_synced}
        contents = {name: cache.store.by_index(NAMESPACE, meta.namespace(quota)) for name, cache in filled.items()}
        # A kind that never existed has no usage. One that has been removed has no objects left.
        unknown = [
            name
            for name, cache in caches.items()
            if name not in filled and (cache is not None or name not in self._removed)
        ]
        classes = None
        if extends_claims:
            if not {CLAIMS, usage.DEVICE_CLASSES} <= filled.keys():
                return DONE  # Each cache queues the quotas when it is filled.
            classes = filled[usage.DEVICE_CLASSES].list()
        found = {"hard": hard, "used": usage.used(quota, contents, unknown, self._context.clock.wall(), classes)}
        if found != {"hard": objects.status(quota).get("hard") or {}, "used": objects.status(quota).get("used") or {}}:
            await self._client.update(resources.RESOURCEQUOTAS, objects.with_status(quota, found), "status")
        return DONE

    def _extends_claims(self, hard: Mapping[str, str]) -> bool:
        """Return whether ResourceClaims may count towards the extended resources among these limits."""
        if not self._context.features["DRAExtendedResource"] or not any(map(device_quota.is_extended, hard)):
            return False
        return self._served(CLAIMS) is not None and self._served(usage.DEVICE_CLASSES) is not None

    def _follow(self, group_resource: str) -> Informer[Any] | None:
        """Start to cache a kind that a quota counts for the first time. Return None if the server lacks the kind."""
        resource = self._served(group_resource)
        if resource is None:
            return None
        cache = self._context.informers.find(resource)
        is_own = cache is None
        cache = self._caches[group_resource] = cache or Informer(
            self._client, resource, metadata_only=group_resource not in usage.WHOLE
        )
        cache.store.add_index(NAMESPACE, by_namespace)
        cache.add_handler(Handler(self._changed, self._updated, self._changed))
        if group_resource == usage.DEVICE_CLASSES:
            cache.on_change(lambda _: self._enqueue_all())
        self._monitors[group_resource] = self._context.scope.start(
            self._monitor(cache, is_own), f"quota {group_resource}"
        )
        return cache

    async def _monitor(self, cache: Informer[Any], is_own: bool) -> None:
        """Queue all quotas once a cache has synced.

        Workers must not wait for a cache, because it never syncs while its kind's conversion webhook is down.
        """
        async with Scope() as scope:
            if is_own:
                scope.start(cache.run())
            await cache.wait_synced()
            self._enqueue_all()
            await scope.wait()

    def _kinds_changed(self) -> None:
        for name in [name for name, cache in self._caches.items() if cache.resource != self._served(name)]:
            del self._caches[name]
            self._removed.add(name)
            self._monitors.pop(name).cancel()
        self._enqueue_all()

    def _served(self, group_resource: str) -> Resource | None:
        found = self._kinds.current.by_name(group_resource)
        return found.resource if found is not None and {"list", "watch"} <= found.verbs else None
