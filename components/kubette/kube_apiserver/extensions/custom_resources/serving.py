"""Keeps the catalogue's custom resources as the CustomResourceDefinitions in etcd say.

It only reads, so every API server does it for itself.
"""

import asyncio
import weakref
from collections.abc import Callable
from typing import cast

from kubette.api.kinds import Kind
from kubette.apimachinery import k8s, meta
from kubette.apimachinery.object_meta import OBJECT_META
from kubette.apimachinery.schema import ANY
from kubette.component_base import logs
from kubette.kube_apiserver.catalogue.live import Catalogue
from kubette.kube_apiserver.extensions.custom_resources import definitions
from kubette.kube_apiserver.extensions.custom_resources.definitions import Versions
from kubette.kube_apiserver.extensions.webhooks.client import WebhookClient
from kubette.kube_apiserver.storage.record import Record
from kubette.kube_apiserver.storage.store import Store

log = logs.logger(__name__)


GROUP = "apiextensions.k8s.io"
RESOURCE = "customresourcedefinitions"
DRAIN_S = 5.0  # how long a deleted resource's cache is kept for its last watchers
RESYNC_S = 300.0


def definition_in(record: Record) -> k8s.CustomResourceDefinition:
    """Return the definition that a record holds. It is shared, and must not be changed."""
    return cast(k8s.CustomResourceDefinition, record.shared())


class Serving:
    """Follows the CustomResourceDefinitions. `store` is that of the definitions; `store_of` makes one for a kind."""

    def __init__(
        self, catalogue: Catalogue, store: Store, store_of: Callable[[Kind], Store], webhooks: WebhookClient
    ) -> None:
        self.store = store
        self.versions: dict[str, Versions] = {}  # by the definition's name
        self._catalogue = catalogue
        self._new_store = store_of
        self._webhooks = webhooks
        self._built_in = {one.kind.storage_prefix for one in catalogue.current}
        self._stores: weakref.WeakValueDictionary[str, Store] = weakref.WeakValueDictionary()
        self._seen: tuple[int, int] | None = None

    async def run(self) -> None:
        """Refresh the catalogue after each change, for ever. Raises ApiError."""
        while True:
            await self.store.wait_ready()
            self.refresh()
            await self.store.cacher.wait_changed(self.store.cacher.end, asyncio.get_running_loop().time() + RESYNC_S)

    async def catch_up(self) -> None:
        """Serve all that was established before this call, through whichever server. Raises ApiError."""
        await self.store.consistent()
        self.refresh()

    @property
    def has_synced(self) -> bool:
        return self._seen is not None

    async def check(self) -> str | None:
        return None if self.has_synced else "not finished"

    def overlaps(self, crd: k8s.CustomResourceDefinition) -> bool:
        """Return whether the definition's objects would share their etcd prefix with a built-in kind."""
        return definitions.storage_prefix(crd) in self._built_in

    def refresh(self) -> None:
        cacher = self.store.cacher
        if not cacher.ready or self._seen == (cacher.incarnation, cacher.end):
            return
        current = {
            name: versions
            for name in cacher.ordered
            if (versions := self._versions_of(definition_in(cacher.items[name])))
        }
        for name in self.versions.keys() - current.keys():
            asyncio.get_running_loop().call_later(DRAIN_S, self._release, name, self.versions[name])
        self.versions = current
        self._seen = (cacher.incarnation, cacher.end)
        self._catalogue.replace_custom(one for versions in current.values() for one in versions.served)

    def _versions_of(self, crd: k8s.CustomResourceDefinition) -> Versions | None:
        if not meta.is_condition_true(crd, "Established") or self.overlaps(crd):
            return None
        versions = self.versions.get(meta.name(crd))
        # A restore of etcd can undo a definition's deletion.
        is_revived = (
            versions is not None
            and not meta.is_being_deleted(crd)
            and any(one.kind.is_terminating for one in versions.served)
        )
        if versions is None or is_revived or versions.stamp != definitions.stamp_of(crd):
            snapshot = self._catalogue.current
            versions = definitions.build(
                crd, snapshot.table.minor, snapshot.schemas.by_name(OBJECT_META) or ANY, self._store_of, self._webhooks
            )
            log.v(2, "Loaded custom resource definition", name=meta.name(crd), generation=meta.generation(crd))
        return versions.terminating() if meta.is_being_deleted(crd) else versions

    def _store_of(self, kind: Kind) -> Store:
        """Return the one store of an etcd prefix. It is reused, because changes are delivered to only one cache."""
        store = self._stores.get(kind.storage_prefix)
        if store is None:
            store = self._stores[kind.storage_prefix] = self._new_store(kind)
        store.kind = kind
        return store

    def _release(self, name: str, gone: Versions) -> None:
        if name not in self.versions and gone.storage.store is not None:
            gone.storage.store.cacher.reset()
