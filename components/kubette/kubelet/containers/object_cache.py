"""Watches each ConfigMap, Secret or other object while a pod refers to it (upstream: util/manager's watch strategy).

A node may read only what its pods refer to, one by one: the Node authorizer allows no list of all.
"""

import asyncio
from collections.abc import Callable
from typing import Any

from kubette.apimachinery import k8s
from kubette.apimachinery.objects import Kind
from kubette.client import resources
from kubette.client.informer import Informer
from kubette.client.rest import Client
from kubette.kubelet.pods.start_error import StartError
from kubette.stdx.tasks import Scope

Key = tuple[str, str, str]  # resource, namespace, field selector

SYNC_TIMEOUT_S = 10.0
_RESOURCES: dict[str, resources.Resource[Any]] = {"configmaps": resources.CONFIGMAPS, "secrets": resources.SECRETS}


class ObjectCache:
    """Holds the objects that pods use.

    `changed(uid)` is called for every pod that uses an object that changed.
    """

    def __init__(self, client: Client | None, scope: Scope, changed: Callable[[str], None]) -> None:
        self._client = client
        self._scope = scope
        self._changed = changed
        self._informers: dict[Key, tuple[Informer[Any], asyncio.Task[None]]] = {}
        self._users: dict[Key, set[str]] = {}

    async def get(self, uid: str, kind: str, namespace: str, name: str) -> k8s.ConfigMap | k8s.Secret | None:
        """Return the object, or None if it does not exist. Raises StartError if that cannot be known."""
        if self._client is None:
            raise StartError(
                "CreateContainerConfigError",
                f'cannot read {kind[:-1]} "{name}": the kubelet runs without an API server',
            )
        informer = await self.watch(uid, _RESOURCES[kind], namespace, f"metadata.name={name}")
        return informer.get(f"{namespace}/{name}")

    async def watch(
        self, uid: str, resource: resources.Resource[Kind], namespace: str, field_selector: str
    ) -> Informer[Kind]:
        """Return a filled cache of the selected objects, which lasts until the pod is released. Raises StartError."""
        assert self._client is not None
        kind = resource.resource
        key = (kind, namespace, field_selector)
        self._users.setdefault(key, set()).add(uid)
        if key not in self._informers:
            informer = Informer(self._client, resource, namespace, field_selector=field_selector)
            informer.on_change(lambda _: self._tell(key))
            self._informers[key] = informer, self._scope.start(informer.run(), name=f"watch {' '.join(key)}")
        informer, _ = self._informers[key]
        try:
            async with asyncio.timeout(SYNC_TIMEOUT_S):
                await informer.wait_synced()
        except TimeoutError:
            raise StartError(
                "CreateContainerConfigError", f"failed to sync {kind[:-1]} cache: timed out waiting for the condition"
            ) from None
        return informer

    async def of_pod(self, pod: k8s.Pod, kind: str, name: str) -> k8s.ConfigMap | k8s.Secret | None:
        """Return a ConfigMap or Secret from the pod's namespace, as `get` does."""
        metadata = pod["metadata"]
        return await self.get(metadata["uid"], kind, metadata.get("namespace") or "default", name)

    def _tell(self, key: Key) -> None:
        for uid in sorted(self._users.get(key, ())):
            self._changed(uid)

    def release(self, uid: str) -> None:
        """Forget a removed pod, and stop watching the objects that no other pod uses."""
        for key in list(self._users):
            self._users[key].discard(uid)
            if not self._users[key]:
                del self._users[key]
                _, task = self._informers.pop(key, (None, None))
                if task is not None:
                    task.cancel()

    def statistics(self) -> dict[str, int]:
        return {"watched": len(self._informers)}
