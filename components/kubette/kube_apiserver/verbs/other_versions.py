"""Managed fields of a resource whose versions differ: autoscalers, and custom resources that a webhook converts.

A manager's fields are named as in the version that it wrote. Which of them a write in another version touches is seen
only by converting the object, before and after, to that version.
"""

import contextlib
from collections.abc import Iterator

from kubette.apimachinery import apply, field_set, meta, typed
from kubette.apimachinery.field_set import Trie
from kubette.apimachinery.objects import Object
from kubette.apimachinery.schema import ANY
from kubette.apimachinery.status import ApiError
from kubette.kube_apiserver.catalogue.definition import Definition
from kubette.kube_apiserver.core import Call


def _managed_in(call: Call, obj: Object) -> Iterator[Definition]:
    """Yield the other versions in which a manager owns fields of the object."""
    kind = call.resource.kind
    codec = call.resource.codec
    if codec is not None and not codec.has_webhook:
        return
    for api_version in sorted(
        {entry.get("apiVersion", "") for entry in meta.metadata(obj).get("managedFields") or ()} - {kind.api_version}
    ):
        group, _, version = api_version.rpartition("/")
        found = call.core.resources.find(group, version, kind.resource)
        if found is not None and group == kind.group:
            yield found


async def take_changed(call: Call, old: Object, new: Object, force: bool) -> None:
    """Managers of other versions lose what `new` changes. Without `force` that is a Conflict. Raises ApiError."""
    ignored = call.resource.strategy.reset_fields(call.info.subresource)
    for other in _managed_in(call, new):
        before = await call.resource.convert(old, other.kind)
        after = await call.resource.convert(new, other.kind)
        apply.take_in_version(
            new, other.kind.api_version, typed.compare(before, after, other.schema or ANY), force, ignored
        )


async def track_update(call: Call, old: Object, new: Object) -> None:
    """Take changed fields from the managers of other versions. An error in this bookkeeping never fails the update."""
    with contextlib.suppress(ApiError):
        await take_changed(call, old, new, force=True)


async def renamed_fields(call: Call, live: Object, applier: apply.Manager) -> dict[apply.Manager, Trie]:
    """Return the fields that managers of other versions own, under this version's names. Raises ApiError.

    They are found by removing them there and seeing what is missing here. The result decides what is pruned when an
    applier omits a field, so it is not computed for a manager that never applied.
    """
    found: dict[apply.Manager, Trie] = {}
    for other in _managed_in(call, live):
        managed = apply.decode(meta.metadata(live)["managedFields"])
        if not any(applier.is_same_applier(manager) for manager in managed):
            break
        there = await call.resource.convert(live, other.kind)
        for manager, entry in managed.items():
            if manager.api_version == other.kind.api_version:
                # Who made a struct does not own all that is in it.
                owned = field_set.intersection(entry.fields, typed.field_set_of(there, other.schema or ANY))
                without = await call.resource.convert(
                    typed.remove(there, owned, other.schema or ANY), call.resource.kind
                )
                found[manager] = typed.compare(live, without, call.resource.schema or ANY).removed
    return found
