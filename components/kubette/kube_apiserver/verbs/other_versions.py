"""Managed fields of a resource whose versions differ: autoscalers and custom resources.

A manager's fields are named as in the version that it wrote. Which of them a write in another version touches is seen
only by converting the object, before and after, to that version.
"""

from collections.abc import Iterator
from dataclasses import replace

from kubette.api.kinds import Kind
from kubette.apimachinery import apply, as_encoded, field_set, meta, typed, zero_values
from kubette.apimachinery.field_set import Trie
from kubette.apimachinery.objects import Object
from kubette.apimachinery.schema import ANY, Schema
from kubette.apimachinery.status import ApiError
from kubette.apimachinery.writable_fields import Endpoint
from kubette.kube_apiserver.core import Call
from kubette.kube_apiserver.kinds.strategy import restore

_STATUS_RESETS_ALL_VERSIONS_SINCE_MINOR = 35
_KEEPS_MANAGERS_ON_ERROR_SINCE_MINOR = 37


def managed_in(call: Call, obj: Object) -> Iterator[tuple[Kind, Schema]]:
    """Yield the other versions in which a manager owns fields of the object."""
    kind = call.resource.kind
    codec = call.resource.codec
    for api_version in sorted(
        {entry.get("apiVersion", "") for entry in meta.metadata(obj).get("managedFields") or ()} - {kind.api_version}
    ):
        group, _, version = api_version.rpartition("/")
        if codec is not None:
            # A version that is no longer served still has its managers.
            if api_version in codec.versions.schemas:
                yield replace(kind, version=version), codec.versions.schemas[api_version]
        elif group == kind.group and (found := call.core.resources.find(group, version, kind.resource)):
            yield found.kind, found.schema or ANY


def check_live(call: Call, live: Object | None) -> None:
    """Raise ApiError if a custom resource's definition has changed so that nothing can be applied to this object."""
    codec = call.resource.codec
    if codec is not None and live is not None and (fault := codec.versions.live_fault(live)):
        raise ApiError(500, "", fault)


def check_merged(call: Call, live: Object | None, merged: Object, applier: apply.Manager) -> None:
    """Raise ApiError if an apply's result does not fit the version of one of the object's managers."""
    codec = call.resource.codec
    if codec is not None and live is not None and (fault := codec.versions.merged_fault(live, merged, applier)):
        raise ApiError(500, "", fault)


def _reset_fields(call: Call) -> tuple[tuple[str, ...], ...]:
    """Return the reset fields of the other versions.

    Upstream's custom resources have them only in the request's version, except for the status in newer releases.
    """
    resource = call.resource
    is_in_all = call.info.subresource == "status" and resource.minor >= _STATUS_RESETS_ALL_VERSIONS_SINCE_MINOR
    if resource.kind.is_custom and not is_in_all:
        return ()
    return resource.strategy.reset_fields(call.info.subresource)


async def changes(call: Call, live: Object, merged: Object) -> dict[str, typed.Comparison]:
    """Return what an apply changes in each other version that has a manager. Raises ApiError."""
    codec = call.resource.codec
    endpoint = Endpoint(_reset_fields(call))
    changes = {}
    for other, schema in managed_in(call, live):
        before = live
        after = merged
        if codec is None or codec.versions.has_webhook:
            before = await call.resource.convert(live, other)
            after = await call.resource.convert(merged, other)
        if codec is None:  # Whether a zero is stored or left out is no change.
            layout = zero_values.layout_of(schema, call.resource.minor)
            before, after = as_encoded.differing(before, after, layout)
        changes[other.api_version] = endpoint.limited(typed.compare(before, after, schema))
    return changes


async def take_changed(call: Call, old: Object, new: Object, force: bool) -> None:
    """Take the changed fields from the managers of other versions.

    Without `force`, that is a Conflict. Raises ApiError.
    """
    ignored = _reset_fields(call)
    for other, schema in managed_in(call, new):
        before = await call.resource.convert(old, other)
        after = await call.resource.convert(new, other)
        apply.take_in_version(new, other.api_version, typed.compare(before, after, schema), force, ignored)


async def track_update(call: Call, old: Object, new: Object) -> None:
    """Take changed fields from the managers of other versions. An error never fails the update."""
    try:
        await take_changed(call, old, new, force=True)
    except ApiError:
        leave_untracked(call, old, new)


def leave_untracked(call: Call, old: Object | None, new: Object) -> None:
    """Handle a write whose fields cannot be tracked. Older releases drop all managers, and newer ones keep the old."""
    keeps = call.resource.minor >= _KEEPS_MANAGERS_ON_ERROR_SINCE_MINOR
    restore(meta.metadata(new), old["metadata"] if old and keeps else {}, "managedFields")


async def renamed_fields(call: Call, live: Object, applier: apply.Manager) -> dict[apply.Manager, Trie]:
    """Return the fields that managers of other versions own, under this version's names. Raises ApiError.

    They are found by removing them there and seeing what is missing here. The result decides what is pruned when an
    applier omits a field, so it is not computed for a manager that never applied.
    """
    found: dict[apply.Manager, Trie] = {}
    codec = call.resource.codec
    if codec is not None and not codec.versions.has_webhook:
        return found
    for other, schema in managed_in(call, live):
        managed = apply.managers_of(live)
        if not any(applier.is_same_applier(manager) for manager in managed):
            break
        there = await call.resource.convert(live, other)
        for manager, entry in managed.items():
            if manager.api_version == other.api_version:
                # The manager that created a struct does not own everything in it.
                owned = field_set.intersection(entry.fields, typed.field_set_of(there, schema))
                without = await call.resource.convert(typed.remove(there, owned, schema), call.resource.kind)
                found[manager] = typed.compare(live, without, call.resource.schema or ANY).removed
    return found
