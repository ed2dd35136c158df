"""The last step of a write: etcd, or for `dryRun=All` everything but etcd."""

from collections.abc import Awaitable

import orjson

from kubette.apimachinery import meta, status
from kubette.apimachinery.objects import Object
from kubette.kube_apiserver.catalogue.definition import Codec
from kubette.kube_apiserver.core import Call
from kubette.kube_apiserver.storage import keys
from kubette.kube_apiserver.storage.record import Record
from kubette.kube_apiserver.storage.store import Remove, Store, Update
from kubette.kube_apiserver.verbs import allocating, verbatim


def ttl_of(call: Call) -> int:
    """Return an object's TTL. Only events expire, and a TTL of 0 keeps them."""
    return (
        max(0, int(call.core.config.options.event_ttl))
        if call.resource.stored.resource == "events" and not call.resource.stored.group
        else 0
    )


def dry_record(store: Store, obj: Object) -> Record:
    """Return the record that a dry run would have stored, for its response."""
    revision = int(meta.resource_version(obj) or 0)
    return Record(keys.relative_key(store.kind, meta.namespace(obj), meta.name(obj)), revision, orjson.dumps(obj))


async def _measured(call: Call, work: Awaitable[Record]) -> Record:
    """Await a write and record the storage latency for the audit, less the time spent preparing the object."""
    clock = call.core.clock
    before = call.trail.preparing_s
    began = clock.monotonic()
    record = await work
    call.trail.took("etcd", clock.monotonic() - began - (call.trail.preparing_s - before))
    return record


async def create(call: Call, obj: Object, dry_run: bool) -> Record:
    """Store a new object. Raises AlreadyExists."""
    await call.batch.pause()
    store = call.resource.store
    assert store is not None
    namespace = meta.namespace(obj)
    name = meta.name(obj)
    if call.resource.codec is not None:
        _check_defined(call, name)
        obj = await call.resource.codec.to_storage(obj)
    if call.resource.strategy.verbatim:
        obj = await verbatim.for_storage(call, obj, is_new=True)
    if dry_run:
        if (found := await store.find(namespace, name)) is not None:
            raise _taken(store, name, found)
        return await call.resource.read_one(dry_record(store, obj))
    try:
        made = await _measured(call, store.create(namespace, name, obj, ttl_of(call)))
    except status.ApiError as error:
        if not status.is_already_exists(error):
            raise
        try:
            found = await store.find(namespace, name)
        except status.ApiError:
            raise error from None  # The object exists even if it cannot be read.
        raise _taken(store, name, found) from None
    return await call.resource.read_one(made)


def _taken(store: Store, name: str, by: Record | None) -> status.ApiError:
    """Return the AlreadyExists error, which says so if the existing object is being deleted."""
    error = status.already_exists(store.kind.group_resource, name)
    if by is None or not meta.is_being_deleted(by.shared()):
        return error
    return status.ApiError(error.code, error.reason, f"object is being deleted: {error.message}", error.details)


def update(call: Call, change: Update, dry_run: bool, create: bool = False) -> Awaitable[Record]:
    """Apply `change` to the object the path names."""
    return allocating.around(call, lambda: _update(call, change, dry_run, create), dry_run)


async def _update(call: Call, change: Update, dry_run: bool, create: bool) -> Record:
    store = call.resource.store
    info = call.info
    assert store is not None
    if call.reservation is not None:
        change = allocating.accounted(call.reservation, change)
    if call.resource.codec is not None:
        change = _converting(call, call.resource.codec, change)
    if call.resource.strategy.verbatim:
        change = _spelling(call, change)
    if not dry_run:
        work = store.update(info.namespace, info.name, change, ttl_of(call), create)
        return await call.resource.read_one(await _measured(call, work))
    found = await store.find(info.namespace, info.name)
    if found is None and not create:
        raise status.not_found(store.kind.group_resource, info.name)
    changed = await change(found.object() if found is not None else {})
    return await call.resource.read_one(dry_record(store, changed.object if isinstance(changed, Remove) else changed))


def _check_defined(call: Call, name: str) -> None:
    """Raise Forbidden if the resource's definition is being deleted.

    This runs last and uses the newest snapshot, because an object created during that deletion would be left behind.
    """
    kind = call.resource.kind
    current = call.core.resources.by_group(kind.group, kind.resource)
    if current is None or current.kind.is_terminating:
        raise status.forbidden(
            kind.group_resource, name, "create not allowed while custom resource definition is terminating"
        )


def _spelling(call: Call, change: Update) -> Update:
    async def spelt(old: Object) -> Object | Remove:
        new = await change(old)
        return new if isinstance(new, Remove) else await verbatim.for_storage(call, new, is_new=not old)

    return spelt


def _converting(call: Call, codec: Codec, change: Update) -> Update:
    """Wrap `change` so that it takes and returns objects in their storage version."""

    async def converted(old: Object) -> Object | Remove:
        new = await change(await codec.from_storage(old) if old else old)
        if not old:
            _check_defined(call, call.info.name)
        return new if isinstance(new, Remove) else await codec.to_storage(new)

    return converted
