"""Finds the EndpointSlices that one controller manages for each Service, and writes their planned changes."""

from collections.abc import Callable

from kubette.apimachinery import k8s, meta
from kubette.client import resources
from kubette.client.informer import Handler
from kubette.client.rest import Client
from kubette.kube_controller_manager.absence import delete_if_present
from kubette.kube_controller_manager.context import Context
from kubette.kube_controller_manager.endpoint_slices import MANAGED_BY, SERVICE_NAME, Changes
from kubette.stdx import derived

UNSEEN_RETRY_S = 1.0
# A slice that was deleted while the watch was broken never shows up. This is upstream's timeout for expectations.
_UNSEEN_S_MAX = 300.0


class ManagedSlices:
    def __init__(self, context: Context, client: Client, manager: str) -> None:
        def services(one: k8s.EndpointSlice) -> tuple[str, ...]:
            labels = meta.labels(one)
            name = labels.get(SERVICE_NAME)
            return (f"{meta.namespace(one)}/{name}",) if name and labels.get(MANAGED_BY) == manager else ()

        self._client = client
        self._manager = manager
        self._services = services
        self.cache = context.informer(resources.ENDPOINTSLICES, {manager: services})
        self._clock = context.clock
        # When we created each slice that the cache does not show yet. A sync without them would create them again.
        self._unseen = derived.Dict[str, dict[str, float]]()

    def on_change(self, enqueue_key: Callable[[str], None]) -> None:
        """Queue a slice's Service whenever the slice changes."""

        def changed(one: k8s.EndpointSlice) -> None:
            for key in self._services(one):
                self._unseen.get(key, {}).pop(meta.name(one), None)
                enqueue_key(key)

        def updated(old: k8s.EndpointSlice, new: k8s.EndpointSlice) -> None:
            # A slice whose labels were changed is missing from its old service.
            changed(old)
            changed(new)

        self.cache.add_handler(Handler(changed, updated, changed))

    def of(self, key: str) -> list[k8s.EndpointSlice]:
        return self.cache.store.by_index(self._manager, key)

    def are_behind(self, key: str) -> bool:
        """Return whether the cache lacks a slice that this controller has created. Its event triggers the next sync."""
        oldest = self._clock.monotonic() - _UNSEEN_S_MAX
        return any(created_at > oldest for created_at in self._unseen.get(key, {}).values())

    def forget(self, key: str) -> None:
        self._unseen.pop(key, None)

    async def write(self, key: str, changes: Changes) -> None:
        # Additions before removals: a moment with an endpoint too many is better than one with too few.
        for one in changes.create:
            created = await self._client.create(resources.ENDPOINTSLICES, meta.namespace(one), one)
            if self.cache.get(meta.key(created)) is None:
                self._unseen.setdefault(key, {})[meta.name(created)] = self._clock.monotonic()
        for one in changes.update:
            await self._client.update(resources.ENDPOINTSLICES, one)
        for one in changes.delete:
            await delete_if_present(self._client, resources.ENDPOINTSLICES, one)
