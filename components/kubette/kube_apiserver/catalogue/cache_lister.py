"""Reads stored objects directly from the watch caches of the catalogue's stores."""

from collections.abc import Awaitable, Callable
from typing import Any

from kubette.apimachinery.objects import Object
from kubette.apimachinery.status import ApiError
from kubette.kube_apiserver.catalogue.live import Catalogue
from kubette.kube_apiserver.storage import keys
from kubette.kube_apiserver.storage.store import Store


class CacheLister:
    """A `Lister` that retries a miss after a consistent read. An object must not look absent because it was written
    through another server, or because its event has not arrived yet.
    """

    def __init__(self, catalogue: Catalogue) -> None:
        self._catalogue = catalogue
        self._lists: dict[tuple[str, str, str], tuple[tuple[int, int], list[Object]]] = {}

    async def _store(self, group: str, resource: str) -> Store | None:
        found = self._catalogue.current.by_group(group, resource)
        if found is None or found.store is None:
            return None
        if not found.store.cacher.ready:
            await found.store.wait_ready()
        return found.store

    async def get(self, group: str, resource: str, namespace: str, name: str) -> Any | None:
        store = await self._store(group, resource)
        if store is None or not name:
            return None
        found = store.cacher.items.get(keys.relative_key(store.kind, namespace, name))
        if found is None:
            try:
                found = await store.find(namespace, name)
            except ApiError:
                return None
        return found.shared() if found is not None else None

    async def list(self, group: str, resource: str, namespace: str = "") -> list[Any]:
        store = await self._store(group, resource)
        if store is None:
            return []
        cacher = store.cacher
        stamp = (cacher.incarnation, cacher.end)
        kept = self._lists.get((group, resource, namespace))
        if kept is not None and kept[0] == stamp:
            return kept[1]
        objects = [cacher.items[key].shared() for key in cacher.select(namespace)]
        if len(self._lists) > 1000:  # namespaces come and go
            self._lists.clear()
        self._lists[group, resource, namespace] = (stamp, objects)
        return objects

    async def change(
        self, group: str, resource: str, namespace: str, name: str, change: Callable[[Any], Awaitable[Any]]
    ) -> None:
        """Update a stored object, as `admission.interfaces.Writer` requires. Raises NotFound."""
        store = await self._store(group, resource)
        if store is not None:
            await store.update(namespace, name, change)

    async def version(self, group: str, resource: str) -> int:
        store = await self._store(group, resource)
        return store.cacher.incarnation << 48 | store.cacher.end if store is not None else 0
