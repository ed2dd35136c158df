"""Sends the server's own writes through admission and validation, without a socket (upstream's loopback client)."""

from collections.abc import Mapping, Sequence
from typing import Any, cast

from kubette.apimachinery import meta, status
from kubette.apimachinery.objects import Kind, Object
from kubette.apimachinery.request_info import RequestInfo
from kubette.apimachinery.validation import copy
from kubette.kube_apiserver.auth.interfaces import PRIVILEGED_GROUP, UserInfo
from kubette.kube_apiserver.catalogue.definition import Definition
from kubette.kube_apiserver.core import Call, Core
from kubette.kube_apiserver.storage import keys
from kubette.kube_apiserver.storage.store import Remove
from kubette.kube_apiserver.verbs import create, delete, options, persist, write
from kubette.stdx.tasks import together

USER = UserInfo("system:apiserver", "", (PRIVILEGED_GROUP, "system:authenticated"))
OPTIONS = options.WriteOptions(dry_run=False, manager="kube-apiserver", validation="Ignore", force=False)


class Loopback:
    """Reads and writes objects by group and resource, in their stored version."""

    def __init__(self, core: Core) -> None:
        self._core = core

    def _call(self, verb: str, group: str, resource: str, namespace: str, name: str, subresource: str = "") -> Call:
        found = self._core.resources.by_group(group, resource)
        if found is None:
            raise status.path_not_found()
        return self._call_of(found, verb, namespace, name, subresource)

    def _call_of(self, found: Definition, verb: str, namespace: str, name: str, subresource: str = "") -> Call:
        kind = found.kind
        info = RequestInfo(
            True,
            "",
            verb,
            "apis" if kind.group else "api",
            kind.group,
            kind.version,
            namespace,
            kind.resource,
            subresource,
            name,
        )
        # No HTTP request is needed, because nothing uses it once the body is decoded.
        return Call(self._core, cast(Any, None), info, USER, found, "", {})

    async def get(self, group: str, resource: str, namespace: str, name: str) -> Any | None:
        call = self._call("get", group, resource, namespace, name)
        assert call.resource.store is not None
        found = await call.resource.store.find(namespace, name)
        return found.object() if found is not None else None

    async def get_all(self, group: str, resource: str, wanted: Sequence[Mapping[str, object]]) -> list[Object | None]:
        """Return the stored object for each of the wanted ones, or None. etcd is not asked for each of them."""
        store = self._call("list", group, resource, "", "").resource.store
        assert store is not None
        await store.wait_ready()
        await store.consistent()
        names = [keys.relative_key(store.kind, meta.namespace(obj), meta.name(obj)) for obj in wanted]
        records = [store.cacher.items.get(name) for name in names]
        return [found.object() if found is not None else None for found in records]

    async def create(self, group: str, resource: str, obj: Kind, opts: options.WriteOptions = OPTIONS) -> Kind:
        call = self._call("create", group, resource, meta.namespace(obj), "")
        return cast(Kind, (await create.create(call, copy(obj), opts)).object())

    async def ensure(self, group: str, resource: str, obj: Kind) -> Kind | None:
        """Create the object if it is missing, and return what was created."""
        if await self.get(group, resource, meta.namespace(obj), meta.name(obj)) is not None:
            return None
        return await self.create_unless_taken(group, resource, obj)

    async def ensure_all(self, group: str, resource: str, wanted: Sequence[Mapping[str, object]]) -> None:
        """Create those that are not there, all at once, so that etcd syncs them together."""
        stored = await self.get_all(group, resource, wanted)
        missing = [obj for obj, current in zip(wanted, stored, strict=True) if current is None]
        await together(self.create_unless_taken(group, resource, obj) for obj in missing)

    async def create_unless_taken(
        self, group: str, resource: str, obj: Kind, opts: options.WriteOptions = OPTIONS
    ) -> Kind | None:
        """Return what was made, or None if another server was faster."""
        try:
            return await self.create(group, resource, obj, opts)
        except status.ApiError as error:
            if status.is_already_exists(error):
                return None
            raise

    async def update(
        self, group: str, resource: str, obj: Kind, subresource: str = "", opts: options.WriteOptions = OPTIONS
    ) -> Kind:
        """Replace it; a resourceVersion in `obj` must be the current one."""
        call = self._call("update", group, resource, meta.namespace(obj), meta.name(obj), subresource)

        async def change(old: Object) -> Object | Remove:
            return await write.prepare_update(call, copy(obj), old, opts, subresource)

        return cast(Kind, (await persist.update(call, change, False)).object())

    async def recreate(self, group: str, resource: str, old: Kind, new: Kind) -> None:
        """Delete `old` and create `new` in its place, unless another server is faster."""
        await self.delete_object(self._call("delete", group, resource, "", "").resource, old)
        await self.create_unless_taken(group, resource, new)

    async def delete_object(self, definition: Definition, obj: Mapping[str, object]) -> None:
        """Delete exactly this object, even in a version that is not served.

        It is not an error if the object is gone, or if another one has taken its name.
        """
        try:
            await delete.delete(
                self._call_of(definition, "delete", meta.namespace(obj), meta.name(obj)),
                delete.DeleteOptions(uid=meta.uid(obj)),
            )
        except status.ApiError as error:
            if not (status.is_not_found(error) or status.is_conflict(error)):
                raise

    async def delete(self, group: str, resource: str, namespace: str, name: str) -> None:
        """Delete the object if it exists."""
        try:
            await delete.delete(self._call("delete", group, resource, namespace, name), delete.DeleteOptions())
        except status.ApiError as error:
            if not status.is_not_found(error):
                raise
