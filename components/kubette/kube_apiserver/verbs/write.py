"""Runs admission, strategy, managed fields and metadata rules for create, update, patch and subresource writes.

The order is upstream's: defaults, managed fields, mutating admission, allocation, preparation, validation, validating
admission, storage. A function given to `Store.update` runs again after a conflict, so everything here starts from the
object it is given and keeps nothing.

Between its larger stages, a write pauses for the others of its batch (`batch.py`).
"""

from collections.abc import Awaitable
from typing import TypeVar

from kubette.apimachinery import apply, field_errors, meta, status, zero_values
from kubette.apimachinery.field_errors import FieldError
from kubette.apimachinery.objects import Object
from kubette.apimachinery.schema import ANY, Schema
from kubette.kube_apiserver.admission.interfaces import AdmissionAttributes, Operation
from kubette.kube_apiserver.core import Call
from kubette.kube_apiserver.kinds.shared import ratcheting
from kubette.kube_apiserver.kinds.strategy import restore
from kubette.kube_apiserver.storage.store import Remove
from kubette.kube_apiserver.verbs import (
    admitted_request,
    allocating,
    cluster_policy,
    other_versions,
    owner_errors,
    unchanged,
    verbatim,
)
from kubette.kube_apiserver.verbs.options import WriteOptions
from kubette.stdx import go_integers
from kubette.stdx.mappings import get_in

T = TypeVar("T")


def attributes(
    call: Call,
    operation: Operation,
    obj: Object | None,
    old: Object | None,
    dry_run: bool,
    options: Object | None = None,
    name: str = "",
) -> AdmissionAttributes[Object]:
    """Build the attributes for admission. The object is in the stored version."""
    stored = call.resource.stored
    info = call.info
    name = name or info.name or (meta.name(obj) if obj is not None else "")
    if info.verb == "deletecollection":
        name = ""  # As upstream, only the old object tells admission which one is deleted.
    attrs = AdmissionAttributes(
        operation,
        stored.group,
        stored.version,
        stored.kind,
        stored.resource,
        info.subresource,
        info.namespace,
        name,
        call.user,
        obj,
        old,
        dry_run,
        options or {},
        call.warnings,
        call.trail.annotate,
        call.trail.records_bodies,
        verb=info.verb,
    )
    attrs.request = admitted_request.of(call, operation, obj, attrs.options)
    return attrs


def stored_schema(call: Call) -> Schema:
    if call.resource.is_stored_version:
        return call.resource.schema or ANY
    return call.core.resources.schemas.for_gvk(*call.resource.stored.gvk) or ANY


def settle_metadata(call: Call, obj: Object) -> None:
    """Set the object's namespace from the path, and drop duplicate owner references.

    A cluster-scoped object loses its namespace. Raises BadRequest if a namespaced object names a different one.
    """
    metadata = meta.metadata(obj)
    _drop_repeated_owners(call, metadata)
    if not call.resource.kind.namespaced:
        metadata.pop("namespace", None)
        return
    given = metadata.get("namespace")
    if given and given != call.info.namespace:
        raise status.bad_request(
            "the namespace of the provided object does not match the namespace sent on the request"
        )
    metadata["namespace"] = call.info.namespace


def _drop_repeated_owners(call: Call, metadata: Object) -> None:
    owners = metadata.get("ownerReferences") or []
    if len(owners) < 2:
        return
    kept: dict[str, Object] = {}
    repeated = []
    for owner in owners:
        identity = repr(sorted(owner.items()))
        if identity in kept:
            repeated.append(owner.get("uid", ""))
        else:
            kept[identity] = owner
    if repeated:
        metadata["ownerReferences"] = list(kept.values())
        when = " after mutating admission happens" if call.info.verb == "patch" else ""
        call.warn(
            f".metadata.ownerReferences contains duplicate entries{when}; API server dedups owner references in 1.20+, "
            "and may reject such requests as early as 1.24; please fix your requests; duplicate UID(s) observed: "
            f"{', '.join(repeated)}"
        )


async def _measured(call: Call, work: Awaitable[T]) -> T:
    """Await the preparation of a decoded object for storage, and record its duration for the audit."""
    began = call.core.clock.monotonic()
    prepared = await work
    call.trail.prepared(call.core.clock.monotonic() - began)
    return prepared


def wipe_system_fields(obj: Object) -> None:
    metadata = meta.metadata(obj)
    for name in ("creationTimestamp", "deletionGracePeriodSeconds", "deletionTimestamp", "selfLink", "uid"):
        metadata.pop(name, None)


def track_create(call: Call, obj: Object, options: WriteOptions) -> None:
    """Fill in a new object's defaults and managed fields. The manager owns what it sent and the defaults. Nobody owns
    what allocators, admission and strategies add.
    """
    resource = call.resource
    resource.strategy.default(obj)
    resource.strategy.settle_defaults(obj, None, call.core.now)
    if resource.strategy.initial_status is not None and resource.kind.has_status():
        obj.pop("status", None)  # The client may not set the status, so it must not own it.
    _track_as_served(call, None, obj, options.manager, call.core.now())


def _track_as_served(
    call: Call, old: Object | None, new: Object, manager: str, time: str, subresource: str = ""
) -> None:
    """Record managed fields in the version that the manager wrote. Both objects are given in the stored version."""
    if not call.core.tracks_fields:
        return
    resource = call.resource
    if resource.codec is not None and not resource.codec.versions.can_track(old, new):
        other_versions.leave_untracked(call, old, new)
        return
    old_served = None if old is None else resource.to_served(old)
    new_served = resource.to_served(new)
    apply.track_update(
        old_served,
        new_served,
        manager,
        resource.kind.api_version,
        time,
        resource.schema or ANY,
        subresource,
        reset_fields=resource.strategy.reset_fields(subresource),
        minor=resource.minor,
        versions=resource.versions,
    )
    restore(new["metadata"], new_served["metadata"], "managedFields")


def admit_create(call: Call, obj: Object, options: WriteOptions) -> Awaitable[Object]:
    """Run mutating admission on a new object. Its generated name and allocated addresses come later."""
    return _measured(call, _admit_create(call, obj, options))


async def _admit_create(call: Call, obj: Object, options: WriteOptions) -> Object:
    wipe_system_fields(obj)
    call.resource.strategy.default(obj)  # Default the dropped status too, so that webhooks see its defaults.
    return await _mutated(call, attributes(call, Operation.create, obj, None, options.dry_run))


async def _mutated(call: Call, attrs: AdmissionAttributes[Object]) -> Object:
    """Run mutating admission. Plugins change the object in place, but a webhook or a policy returns a new one, which is
    trusted no more than a client's.
    """
    given = attrs.object
    await call.core.chain.admit(attrs)
    assert attrs.object is not None
    if attrs.object is not given:
        settle_metadata(call, attrs.object)
    return attrs.object


async def admit_body(
    call: Call, operation: Operation, obj: Object, old: Object | None = None, dry_run: bool = False
) -> Object:
    """Run both admission phases on a body that is not stored: a Scale, an Eviction, a review or connection options."""
    attrs = attributes(call, operation, obj, old, dry_run)
    await call.core.chain.admit(attrs)
    await call.core.chain.validate(attrs)
    assert attrs.object is not None
    return attrs.object


async def create_in_update(call: Call, obj: Object, options: WriteOptions) -> Object:
    """Prepare an object that a PUT or an apply creates. Admission may not change the name that the path gives."""
    meta.metadata(obj).pop("resourceVersion", None)
    obj = await admit_create(call, obj, options)
    if meta.name(obj) != call.info.name:
        raise status.bad_request(
            f"the name of the object ({meta.name(obj)}) does not match the name on the URL ({call.info.name})"
        )
    await allocating.fill_in(call, obj, None)
    return await prepare_create(call, obj, options)


def prepare_create(call: Call, obj: Object, options: WriteOptions) -> Awaitable[Object]:
    """Prepare an admitted object for storage."""
    return _measured(call, _prepare_create(call, obj, options))


async def _prepare_create(call: Call, obj: Object, options: WriteOptions) -> Object:
    resource = call.resource
    core = call.core
    strategy = resource.strategy
    metadata = meta.metadata(obj)
    metadata["uid"] = core.new_uid()
    metadata["creationTimestamp"] = core.now()
    if strategy.initial_status is not None and resource.kind.has_status():
        obj.pop("status", None)
    strategy.prepare_for_create(obj, call.context())
    errors = strategy.validate(obj)
    if errors:
        errors = ratcheting.not_inherited(errors, await owner_errors.find(call, obj))
    errors += _policy_errors(call, obj)
    if errors:
        raise status.invalid(
            resource.stored.group_kind,
            meta.name(obj) or metadata.get("generateName", ""),
            strategy.worded(errors, obj, call.context().minor),
        )
    for text in strategy.warnings(obj):
        call.warn(text)
    await call.batch.pause()
    await core.chain.validate(attributes(call, Operation.create, obj, None, options.dry_run))
    # Upstream finds this in its storage layer, so validation and admission refuse first, and a dry run passes.
    # It overlooks what is not a number, and the Python clients' own tests rely on that.
    if (version := expected_version(obj)) and go_integers.uint_or_none(version) and not options.dry_run:
        raise status.untyped("resourceVersion should not be set on objects to be created")
    metadata.pop("resourceVersion", None)  # kubeadm sends a zero.
    return obj


def expected_version(obj: Object) -> str:
    """Return the resource version that a write wants to replace, or an empty string if it names none.

    Upstream reads it as a number, of which 0 means none. What is not a number gets a 500 there, and a conflict here.
    """
    return meta.resource_version(obj).lstrip("0")


def check_update(call: Call, obj: Object, old: Object) -> None:
    """Check an update's name, uid and resourceVersion, and fill in the fields that the server manages."""
    resource = call.resource
    group_resource = resource.kind.group_resource
    metadata = meta.metadata(obj)
    old_metadata = meta.metadata(old)
    name = old_metadata["name"]
    version = expected_version(obj)
    if not version:
        if not resource.strategy.allow_unconditional_update:
            error = field_errors.invalid("metadata.resourceVersion", 0, "must be specified for an update")
            raise status.invalid(group_resource, name, [error])
    elif version != old_metadata["resourceVersion"]:
        raise status.conflict(group_resource, name)
    metadata["resourceVersion"] = old_metadata["resourceVersion"]
    _check_uid_precondition(call, obj, old)
    for field in ("uid", "creationTimestamp", "deletionTimestamp", "deletionGracePeriodSeconds", "generation"):
        if field in old_metadata:
            # Omitting a field does not remove the values and timestamps that the server wrote. Validation refuses a
            # different grace period.
            if field in ("generation", "creationTimestamp", "deletionTimestamp") or field not in metadata:
                metadata[field] = old_metadata[field]
        elif field == "generation":
            metadata.pop(field, None)
    metadata.pop("selfLink", None)


def _check_uid_precondition(call: Call, obj: Object, old: Object) -> None:
    """Check the uid in the body of a PUT. In a patch it is no precondition, and validation refuses its change."""
    if call.info.verb != "patch":
        _check_uid(call, obj, old)


def _check_uid(call: Call, obj: Object, old: Object) -> None:
    if meta.uid(obj) not in ("", meta.uid(old)):
        raise precondition_failed(call, meta.name(old), "UID", meta.uid(obj), meta.uid(old))


def precondition_failed(call: Call, name: str, what: str, wanted: str, found: str) -> status.ApiError:
    """Return the conflict for a failed precondition, worded as by upstream's storage."""
    kind = call.resource.stored
    key = kind.storage_key(call.info.namespace, name)
    if "dryRun" in call.query:
        key = key.removeprefix("/registry")
    failed = f"Precondition failed: {what} in precondition: {wanted}, {what} in object meta: {found}"
    why = f"StorageError: invalid object, Code: 4, Key: {key}, ResourceVersion: 0, AdditionalErrorMsg: {failed}"
    return status.conflict(call.resource.kind.group_resource, name, why)


def prepare_update(
    call: Call, obj: Object, old: Object, options: WriteOptions, subresource: str, tracked: bool = False
) -> Awaitable[Object | Remove]:
    """Prepare an updated object for storage. Return its removal if a deleted object loses its last finalizer."""
    return _measured(call, _prepare_update(call, obj, old, options, subresource, tracked))


async def _prepare_update(
    call: Call, obj: Object, old: Object, options: WriteOptions, subresource: str, tracked: bool
) -> Object | Remove:
    _check_uid_precondition(call, obj, old)
    layout = zero_values.Layout()
    if not call.resource.kind.is_custom:
        layout = zero_values.layout_of(stored_schema(call), call.resource.minor)
        layout.drop_added(obj, old)
    call.resource.strategy.default(obj)
    call.resource.strategy.settle_defaults(obj, old, call.core.now)
    if not tracked:
        # This comes before admission and the strategy, so the manager owns what it sent and none of their changes.
        _track_as_served(call, old, obj, options.manager, call.core.now(), subresource)
        await other_versions.track_update(call, old, obj)
    await call.batch.pause()
    attrs = attributes(call, Operation.update, obj, old, options.dry_run)
    is_admitted = subresource == "scale"  # It was already admitted as a Scale.
    mutated = obj if is_admitted else await _mutated(call, attrs)
    await call.batch.pause()
    # Admission has judged the metadata as it was sent, and its refusal comes before a conflict.
    check_update(call, obj, old)
    if mutated is not obj:
        check_update(call, mutated, old)
    await allocating.fill_in(call, mutated, old)
    call.resource.strategy.prepare_for_update(mutated, old, subresource, call.context())
    respelt = await verbatim.errors(call, mutated, old) if call.resource.strategy.verbatim else []
    _validate_update(call, mutated, old, subresource, respelt)
    _check_uid(call, mutated, old)  # Not every subresource validates the metadata.
    if mutated != old and unchanged.is_unchanged(mutated, old, layout):
        mutated = attrs.object = old  # The store does not write what it already has.
    await call.batch.pause()
    if not is_admitted:
        await call.core.chain.validate(attrs)
    await call.batch.pause()
    return Remove(mutated) if is_finished(call, mutated, old) else mutated


def _validate_update(call: Call, obj: Object, old: Object, subresource: str, known: list[FieldError]) -> None:
    resource = call.resource
    strategy = resource.strategy
    errors = strategy.validate_update(obj, old, subresource)
    if errors and not resource.kind.is_custom:  # Custom resources ratchet field by field, along their schemas.
        errors = ratcheting.added(errors, strategy.stored_errors(old, subresource))
    if subresource != "status":
        errors += _policy_errors(call, obj)
    errors += known
    if errors:
        raise status.invalid(
            resource.stored.group_kind, meta.name(old), strategy.worded(errors, obj, call.context().minor)
        )
    # The warnings of built-in kinds are about the spec, which the writer of a status cannot change.
    if subresource != "status" or resource.kind.is_custom:
        for text in strategy.warnings(obj, old):
            call.warn(text)


def _policy_errors(call: Call, obj: Object) -> list[FieldError]:
    return (
        []
        if call.core.config.options.allow_privileged or call.resource.kind.is_custom
        else cluster_policy.privileged_errors(obj)
    )


def is_finished(call: Call, obj: Object, old: Object) -> bool:
    """Return whether an update removes the last hold on a deleted object (upstream's ShouldDeleteDuringUpdate)."""
    metadata = obj["metadata"]
    if not metadata.get("deletionTimestamp") or metadata.get("finalizers"):
        return False
    if call.resource.stored.kind == "Namespace" and not call.resource.stored.group:
        return not get_in(obj, "spec", "finalizers")
    return bool(meta.finalizers(old)) and not old["metadata"].get("deletionGracePeriodSeconds")
