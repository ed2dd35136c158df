"""Pure: who manages which field, and server-side apply (upstream's `managedfields`, KEP-555).

`track_update` follows every write that is not an apply; `apply` merges a configuration into the live object or says
which other managers it conflicts with. Both leave the result in `metadata.managedFields`.
"""

import json
from collections.abc import Collection
from dataclasses import dataclass, field, replace
from typing import Any, NamedTuple

import orjson

from kubette.apimachinery import as_encoded, field_set, last_applied, repeated_parts, status, typed, zero_values
from kubette.apimachinery.field_set import Trie
from kubette.apimachinery.objects import Object
from kubette.apimachinery.schema import Schema
from kubette.apimachinery.writable_fields import Endpoint
from kubette.apimachinery.zero_values import Layout
from kubette.stdx.mappings import get_in

APPLY = "Apply"
UPDATE = "Update"
BEFORE_FIRST_APPLY = "before-first-apply"
ANCIENT_CHANGES = "ancient-changes"
# More updaters than this are merged into one, oldest first.
UPDATE_MANAGERS_MAX = 10
LAST_APPLIED = last_applied.ANNOTATION

# Nobody manages an object's identity.
_STRIPPED = field_set.of_paths(
    ("apiVersion",),
    ("kind",),
    ("metadata",),
    ("metadata", "name"),
    ("metadata", "namespace"),
    ("metadata", "creationTimestamp"),
    ("metadata", "selfLink"),
    ("metadata", "uid"),
    ("metadata", "clusterName"),
    ("metadata", "generation"),
    ("metadata", "managedFields"),
    ("metadata", "resourceVersion"),
)

# The release for callers that name none. The table of zero values was made from it.
_MINOR = 34


class Manager(NamedTuple):
    """Identifies an entry of managedFields by manager name, operation, API version and subresource."""

    name: str
    operation: str
    api_version: str
    subresource: str = ""

    def is_same_applier(self, other: "Manager") -> bool:
        """Return whether two managers are equal apart from the API version, which does not distinguish appliers."""
        return other._replace(api_version=self.api_version) == self

    def __str__(self) -> str:
        """Format the manager as conflict messages name it."""
        text = json.dumps(self.name)
        if self.subresource:
            text += f' with subresource "{self.subresource}"'
        return f"{text} using {self.api_version}" if self.operation == UPDATE else text


@dataclass(frozen=True, slots=True)
class Entry:
    """The fields of a manager and when it last changed a value."""

    fields: Trie = field(default_factory=dict)
    time: str = ""


Managed = dict[Manager, Entry]


def decode(entries: list[dict[str, Any]] | None) -> Managed:
    """Decode managedFields into entries by manager. Raises ValueError if they are malformed."""
    managed: Managed = {}
    for entry in entries or []:
        operation = entry.get("operation")
        if operation not in (APPLY, UPDATE):
            raise ValueError(f"invalid operation: {operation}")
        if not entry.get("apiVersion") or entry.get("fieldsType") != "FieldsV1":
            raise ValueError("an entry needs an apiVersion and the fieldsType FieldsV1")
        manager = Manager(
            str(entry.get("manager") or ""),
            operation,
            str(entry.get("apiVersion") or ""),
            str(entry.get("subresource") or ""),
        )
        managed[manager] = Entry(field_set.from_wire(entry.get("fieldsV1") or {}), str(entry.get("time") or ""))
    return managed


def managers_of(obj: Object | None) -> Managed:
    """Decode an object's managedFields. Entries that cannot be decoded make the whole list count as empty."""
    try:
        return decode(get_in(obj, "metadata", "managedFields"))
    except (ValueError, AttributeError, TypeError):
        return {}


def _reconciled(managed: Managed, api_version: str, schema: Schema) -> Managed:
    """Adapt the managers of this version to its schema. Only a custom resource's schema can have changed."""
    if schema.conform is None:
        return managed
    out = dict(managed)
    for manager, entry in managed.items():
        if manager.api_version == api_version:
            out[manager] = Entry(typed.reconciled(entry.fields, schema), entry.time)
    return out


def encode(managed: Managed) -> list[dict[str, Any]]:
    """Encode managedFields in upstream's order: applies before updates, then by time and name."""
    entries = []
    for manager, entry in sorted(managed.items(), key=lambda item: (item[0].operation, item[1].time, item[0])):
        out: dict[str, Any] = {
            "manager": manager.name,
            "operation": manager.operation,
            "apiVersion": manager.api_version,
            "time": entry.time,
            "fieldsType": "FieldsV1",
            "fieldsV1": field_set.to_wire(entry.fields),
        }
        if not entry.time:
            del out["time"]
        if manager.subresource:
            out["subresource"] = manager.subresource
        entries.append(out)
    return entries


def _without_managed_fields(obj: Object) -> Object:
    metadata = obj.get("metadata")
    if not isinstance(metadata, dict) or "managedFields" not in metadata:
        return obj
    return {**obj, "metadata": {name: value for name, value in metadata.items() if name != "managedFields"}}


def set_managers(obj: Object, managed: Managed) -> None:
    metadata = obj.setdefault("metadata", {})
    if managed:
        metadata["managedFields"] = encode(managed)
    else:
        metadata.pop("managedFields", None)


def _layout(schema: Schema, minor: int) -> Layout:
    """Return the zero values that upstream's field manager sees. A custom resource has none."""
    return zero_values.layout_of(schema, minor) if schema.conform is None else Layout()


def _compare_encoded(old: Object, new: Object, schema: Schema, minor: int) -> typed.Comparison:
    before, after = as_encoded.differing(old, new, _layout(schema, minor))
    return typed.compare(before, after, schema)


def track_update(
    old: Object | None,
    new: Object,
    manager: str,
    api_version: str,
    time: str,
    schema: Schema,
    subresource: str = "",
    operation: str = UPDATE,
    reset_fields: tuple[tuple[str, ...], ...] = (),
    minor: int = _MINOR,
    versions: Collection[str] = (),
) -> None:
    """Writes `new.metadata.managedFields` for a create (old is None), an update or a patch by `manager`.

    To be called with what the client asked for, defaulted, but before strategies and allocators fill in what the server
    decides. `reset_fields` are paths this endpoint ignores (`("status",)`). `_convertible` explains `versions`.
    """
    # A client may send managedFields of its own, but not through a subresource.
    given = None if subresource else get_in(new, "metadata", "managedFields")
    if old is not None and given is not None and given in ([], [{}]):
        set_managers(new, {})  # the documented way to clear them
        return
    managed = (managers_of(new) if given else {}) or managers_of(old)
    if old is not None and not managed:
        set_managers(new, {})  # An object without managedFields is not tracked until its first apply.
        return
    identity = Manager(manager or "unknown", operation, api_version, subresource)
    endpoint = Endpoint(reset_fields)
    if not managed and (api_version, new.get("kind")) == ("v1", "Pod"):
        _track_new_pod(new, identity, time, schema, minor, endpoint)
        return
    managed = _reconciled(_convertible(managed, api_version, versions), api_version, schema)
    # The lines below work out what this write has changed. Those fields become the writer's, and nobody else's.
    comparison = _compare_encoded(_without_managed_fields(old or {}), _without_managed_fields(new), schema, minor)
    changed = endpoint.changed(comparison)
    managed = _take(managed, identity, changed, endpoint.writable(comparison.removed))
    gained = field_set.difference(changed, _STRIPPED)
    if gained:
        former = managed.get(identity, Entry())
        managed[identity] = Entry(field_set.union(former.fields, gained), time)
    set_managers(new, _cap(managed))


def _track_new_pod(pod: Object, creator: Manager, time: str, schema: Schema, minor: int, endpoint: Endpoint) -> None:
    """Give the creator all fields of a pod. They are worked out once for replicas, which differ only in their names."""
    metadata = _without_managed_fields(pod).get("metadata") or {}
    fields = orjson.loads(_fields_of_new({**pod, "metadata": {**metadata, "name": ""}}, schema, minor, endpoint))
    set_managers(pod, {creator: Entry(time=time)} if fields else {})
    if fields:
        pod["metadata"]["managedFields"][0]["fieldsV1"] = fields


@repeated_parts.cached
def _fields_of_new(obj: Object, schema: Schema, minor: int, endpoint: Endpoint) -> str:
    """Return the FieldsV1 of a new object, as JSON."""
    changed = endpoint.changed(_compare_encoded({}, obj, schema, minor))
    return orjson.dumps(field_set.to_wire(field_set.difference(changed, _STRIPPED))).decode()


def _convertible(managed: Managed, api_version: str, versions: Collection[str]) -> Managed:
    """Forget the managers whose fields upstream cannot convert to this version.

    They are those of another API group, which matters for Events. If the release's `versions` of the group are given,
    they are also those of a version that it has removed.
    """
    if versions:
        return {manager: entry for manager, entry in managed.items() if manager.api_version in versions}
    group = api_version.rpartition("/")[0]
    return {manager: entry for manager, entry in managed.items() if manager.api_version.rpartition("/")[0] == group}


def _take(managed: Managed, taker: Manager | None, changed: Trie, removed: Trie) -> Managed:
    """Take the `removed` fields from all managers, and the `changed` fields from all but `taker`."""
    out: Managed = {}
    for manager, entry in managed.items():
        fields = field_set.difference(entry.fields, removed)
        if manager != taker:
            fields = field_set.difference(fields, changed)
        if fields:
            out[manager] = Entry(fields, entry.time)
    return out


def take_in_version(
    obj: Object, api_version: str, change: typed.Comparison, force: bool, reset_fields: tuple[tuple[str, ...], ...]
) -> None:
    """Take the changed fields away from the managers of the version in which `change` is expressed.

    Without `force`, a conflict raises a 409 instead.
    """
    managed = managers_of(obj)
    endpoint = Endpoint(reset_fields)
    changed = endpoint.changed(change)
    theirs = {}
    for manager in list(managed):
        if manager.api_version == api_version:
            theirs[manager] = managed.pop(manager)
    if not force and (found := _conflicts(theirs, changed)):
        raise _conflict_error(found)
    set_managers(obj, managed | _take(theirs, None, changed, endpoint.writable(change.removed)))


def _conflicts(managed: Managed, changed: Trie) -> dict[Manager, Trie]:
    """Return the changed fields that each manager holds."""
    found = {}
    for manager, entry in managed.items():
        if shared := field_set.intersection(entry.fields, changed):
            found[manager] = shared
    return found


def _cap(managed: Managed) -> Managed:
    """Merge the oldest updaters, so that clients with ever new names cannot make an object grow without limit."""
    if len(managed) <= UPDATE_MANAGERS_MAX:
        return managed
    updaters = sorted(
        (manager for manager in managed if manager.operation == UPDATE),
        key=lambda manager: (managed[manager].time, manager),
    )
    if len(updaters) <= UPDATE_MANAGERS_MAX:
        return managed
    out = dict(managed)
    # The merged entry takes one of the places itself.
    excess = len(updaters) - UPDATE_MANAGERS_MAX + 1
    for manager in updaters[:excess]:
        entry = out.pop(manager)
        bucket = Manager(ANCIENT_CHANGES, UPDATE, manager.api_version)
        merged = out.get(bucket, Entry())
        out[bucket] = Entry(field_set.union(merged.fields, entry.fields), entry.time)
    return out


def check(config: Object, schema: Schema) -> None:
    """Check that a configuration can be applied.

    Raises a BadRequest that names the object and the field. Upstream responds with a 500 in the same words.
    """
    errors = typed.errors(config, schema)
    if errors:
        raise status.bad_request(f"failed to create typed patch object ({describe(config)}): {typed.listed(errors)}")
    if get_in(config, "metadata", "managedFields") is not None:
        raise status.bad_request("metadata.managedFields must be nil")


def not_converted(config: Object, why: str) -> status.ApiError:
    """Return the error for a configuration that fits the schema but has an unparsable quantity or time."""
    kind = f"{_group_version(config)}, Kind={config.get('kind')}"
    text = (
        f"failed to convert new object ({describe(config)}) to proper version: unable to convert unstructured object "
        f"to {kind}: {why}"
    )
    return status.bad_request(text)


def apply(
    live: Object | None,
    config: Object,
    manager: str,
    force: bool,
    api_version: str,
    time: str,
    schema: Schema,
    subresource: str = "",
    reset_fields: tuple[tuple[str, ...], ...] = (),
    renamed: dict[Manager, Trie] | None = None,
    minor: int = _MINOR,
    changes_by_version: dict[str, typed.Comparison] | None = None,
    leaves_nulls: bool = True,
    versions: Collection[str] = (),
) -> Object:
    """Apply a configuration that has passed `check` to `live`, which is None for a new object, and return the result.

    Raises ApiError: 409 on conflicts. `reset_fields` are paths this endpoint ignores (`("status",)`). The result shares
    unchanged parts with `live`. `renamed` are the fields of managers of other versions as this version calls them,
    where that differs. `changes_by_version` says what the apply changes in the versions of those managers.
    With `leaves_nulls`, a map or list that the applier still names becomes null when it loses its last entry.
    """
    identity = Manager(manager, APPLY, api_version, subresource)
    endpoint = Endpoint(reset_fields)
    live_seen = as_encoded.filled(_without_managed_fields(live), _layout(schema, minor)) if live is not None else {}
    stored = managers_of(live)
    managed = _reconciled(_convertible(stored, api_version, versions), api_version, schema)
    # The applier may have used another API version before. Its entries of all versions become one.
    kept: Trie = {}
    for other in list(managed):
        here = (renamed or {}).get(other, {})
        if identity.is_same_applier(other):
            entry = managed.pop(other)
            managed[identity] = replace(entry, fields=field_set.union(entry.fields, here))
        else:
            kept = field_set.union(kept, here)
    if live is not None and not stored:
        # Fields that were set before the first apply have no owner. A placeholder manager gets them, so that conflicts
        # are detected.
        compared = _compare_encoded({}, live_seen, schema, minor)
        fields = field_set.difference(endpoint.changed(compared), _STRIPPED)
        if fields:
            managed = {Manager(BEFORE_FIRST_APPLY, UPDATE, api_version, subresource): Entry(fields, time)}
    # An applier holds exactly the fields of its latest configuration.
    applied = endpoint.writable(typed.field_set_of(config, schema))
    merged = typed.merge(live_seen, config, schema)
    last = managed.pop(identity, Entry()).fields
    if field_set.difference(last, applied):
        owned = field_set.union(kept, applied)
        for entry in managed.values():
            owned = field_set.union(owned, entry.fields)
        merged = _prune(merged, owned, last, schema, leaves_nulls)
    if managed:
        # Only a changed value conflicts. Two managers that apply the same value share the field.
        change = endpoint.limited(typed.compare(live_seen, merged, schema))
        managed, conflicts = _take_applied(managed, change, changes_by_version or {})
        if conflicts and manager == last_applied.MANAGER:
            conflicts = _without_fields(conflicts, last_applied.unchanged_fields(live_seen, schema))
        if conflicts and not force:
            raise _conflict_error(conflicts)
    if merged == live_seen:
        # The time says when the manager last changed a value. One that only shares fields has no time.
        time = next((entry.time for other, entry in stored.items() if identity.is_same_applier(other)), "")
    if fields := field_set.difference(applied, _STRIPPED):
        managed[identity] = Entry(fields, time)
    # `live` shares its metadata with the result, and must not get the new managedFields.
    result: Object = {**merged, "metadata": dict(merged.get("metadata") or {})}
    set_managers(result, managed)
    return result


def _take_applied(
    others: Managed, change: typed.Comparison, changes_by_version: dict[str, typed.Comparison]
) -> tuple[Managed, dict[Manager, Trie]]:
    """Return what the other managers keep if an apply is forced, and their conflicts if it is not."""
    remaining: Managed = {}
    conflicts: dict[Manager, Trie] = {}
    for manager, entry in others.items():
        added, modified, removed = changes_by_version.get(manager.api_version, change)
        changed = field_set.union(added, modified)
        conflicts |= _conflicts({manager: entry}, changed)
        remaining |= _take({manager: entry}, None, changed, removed)
    return remaining, conflicts


def _prune(merged: Object, owned: Trie, last: Trie, schema: Schema, leaves_nulls: bool) -> Object:
    """Remove the fields of the applier's `last` configuration that are not `owned` by anybody now.

    A struct goes with the last of its owned fields. Otherwise its defaults would stay behind and make it invalid.
    """

    def without(fields: Trie) -> Object:
        rest: Object = typed.remove(merged, fields, schema, leaves_nulls)
        return rest

    def fields_of(obj: Object) -> Trie:
        return typed.with_structs(typed.field_set_of(obj, schema), schema)

    last = typed.with_structs(last, schema)
    present = fields_of(merged)
    untouched = fields_of(without(last))
    wanted = field_set.union(untouched, typed.with_structs(owned, schema))
    remaining = fields_of(without(field_set.difference(present, wanted)))
    # Defaults have no owner. They stay as long as their struct does, because the applier never had them.
    dropped = field_set.intersection(field_set.difference(present, remaining), last)
    return without(dropped)


def _without_fields(conflicts: dict[Manager, Trie], allowed: Trie) -> dict[Manager, Trie]:
    remaining = {}
    for manager, fields in conflicts.items():
        if rest := field_set.difference(fields, allowed):
            remaining[manager] = rest
    return remaining


def _identifier(manager: Manager) -> str:
    """Return a text that sorts like upstream's key of a manager, which is its entry as JSON."""
    version = manager.api_version if manager.operation == UPDATE else ""
    return json.dumps([part for part in manager._replace(api_version=version) if part])


def _conflict_error(found: dict[Manager, Trie]) -> status.ApiError:
    listed = []
    causes = []
    for manager in sorted(found):
        for path in field_set.paths(found[manager]):
            listed.append((manager, path))
            causes.append({"reason": "FieldManagerConflict", "message": f"conflict with {manager}", "field": path})
    if len(listed) == 1:
        manager, path = listed[0]
        return status.apply_conflict(f"Apply failed with 1 conflict: conflict with {manager}: {path}", causes)
    lines: list[str] = []
    for manager in sorted(found, key=_identifier):
        lines.append(f"conflicts with {manager}:")
        lines += [f"- {path}" for path in field_set.paths(found[manager])]
    return status.apply_conflict(f"Apply failed with {len(listed)} conflicts: " + "\n".join(lines), causes)


def describe(config: Object) -> str:
    """Name an object as the field manager's errors do."""
    found = config.get("metadata")
    metadata = found if isinstance(found, dict) else {}
    space = _text(metadata.get("namespace"))
    name = _text(metadata.get("name"))
    return f"{space}/{name}; {_group_version(config)}, Kind={config.get('kind')}"


def _group_version(config: Object) -> str:
    """Return the group and version as Go prints them, which is `/v1` for the core group."""
    version = str(config.get("apiVersion"))
    return version if "/" in version else f"/{version}"


def _text(value: object) -> str:
    return value if isinstance(value, str) else ""
