"""Pure: the fields that Go writes even when they are unset, such as `"lastProbeTime": null`, `"replicas": 0` and
`"resources": {}`.

Objects are stored without these fields. They are added when an object leaves the server, because clients index them and
JSON patches rely on them.

`zero_values.json` lists them by struct; `scripts/judge-api --write-structs` makes it from upstream's kube-apiserver.
For a struct that is newer than that program, the schema's required fields stand in, because those are the ones without
`omitempty`.
"""

import functools
import math
from dataclasses import dataclass, field
from importlib import resources
from typing import Any

import orjson

from kubette.apimachinery.objects import Object
from kubette.apimachinery.schema import Schema

_OMITS_CREATION_TIMESTAMP_SINCE = 34
_ALWAYS_WRITTEN = ("metadata", "spec", "status")
# The table was generated from 1.34, and a newer struct is guessed from its required fields. These correct both.
_OMITTED_SINCE = {
    "core.v1.ExtraNodeAllocatableResource.limits": 38,
    "core.v1.ImageVolumeStatus.imageRef": 36,
    "resource.v1.ResourceSliceSpec.devices": 35,
}
_NEWER_FIELDS: dict[str, Object] = {
    "core.v1.PodVolumeHealth": {"lastTransitionTime": None},
    "core.v1.VolumeHealthStatus": {"lastTransitionTime": None},
    "storage.v1.CSINode": {"status": {}},
    "storage.v1.StorageHealthCondition": {"lastTransitionTime": None},
}
_ZERO_BY_TYPE: dict[str, Any] = {
    "string": "",
    "integer": 0,
    "boolean": False,
    "object": {},
    "quantity": "0",
    "int-or-string": 0,
}


@dataclass(slots=True, eq=False)
class Layout:
    """Lists the fields that a struct always encodes, and those that hold further structs."""

    zeros: Object = field(default_factory=dict)
    # A nil slice and an empty one are stored alike, so both come back as null.
    collections: set[str] = field(default_factory=set)
    structs: dict[str, "Layout"] = field(default_factory=dict)
    lists: dict[str, "Layout"] = field(default_factory=dict)
    maps: dict[str, "Layout"] = field(default_factory=dict)

    def fill(self, obj: Object) -> bool:
        """Add the missing fields in place, at every depth. Return whether anything changed."""
        changed = False
        for name, zero in self.zeros.items():
            if name not in obj:
                obj[name] = {} if zero == {} else zero
                changed = True
        for name in self.collections:
            if obj[name] in ([], {}):
                obj[name] = None
                changed = True
        for name, value in obj.items():
            if type(value) is str:  # Most values are.
                continue
            if type(value) is dict:
                if name in self.structs:
                    changed |= self.structs[name].fill(value)
                elif name in self.maps:
                    changed |= self.maps[name].fill_each(list(value.values()))
            elif type(value) is list and name in self.lists:
                changed |= self.lists[name].fill_each(value)
        return changed

    def fill_each(self, items: list[Any]) -> bool:
        changed = False
        for item in items:
            if type(item) is dict:
                changed |= self.fill(item)
        return changed

    def drop_added(self, new: Object, old: Object) -> None:
        """Undo `fill` in an object that a client has read and sent back, so that the fields it never set do not count
        as changes.
        """
        for name, value in list(new.items()):
            before = old.get(name)
            if value == before:
                continue
            if name in self.structs and type(value) is dict:
                if before is not None or name in self.zeros:
                    self.structs[name].drop_added(value, before or {})
            elif name in self.lists and type(value) is list:
                for item, old_item in zip(value, before or (), strict=False):
                    self.lists[name].drop_added(item, old_item)
            elif name in self.maps and type(value) is dict:
                for key in value.keys() & (before or {}).keys():
                    self.maps[name].drop_added(value[key], old[name][key])
            if before is None and name in self.zeros and value == self.zeros[name]:
                del new[name]
        for name in self.collections:
            if name not in new and old.get(name) in ([], {}):
                new[name] = old[name].copy()
            elif name not in old and new.get(name) in ([], {}):
                del new[name]


@functools.cache
def _table() -> dict[str, Object]:
    table: dict[str, Object] = orjson.loads(
        resources.files("kubette.apimachinery").joinpath("zero_values.json").read_bytes()
    )
    return table


@functools.lru_cache(maxsize=256)
def layout_of(schema: Schema, minor: int) -> Layout:
    """Return the layout of a built-in kind in the release 1.`minor`."""
    return _compile(schema, minor, {})


def is_always_struct(schema: Schema, name: str) -> bool:
    """Return whether Go writes this field of a struct as `{}` when it is unset."""
    struct = f"{schema.group}.{schema.package}.{schema.name}"
    return schema.type == "object" and _zeros(struct, schema, _OMITS_CREATION_TIMESTAMP_SINCE).get(name) == {}


def is_always_written(schema: Schema, name: str) -> bool:
    """Return whether Go writes this field of a struct even when it is unset."""
    return name in _table().get(f"{schema.group}.{schema.package}.{schema.name}", schema.required)


def _compile(schema: Schema, minor: int, known: dict[str, Layout]) -> Layout:
    """Build the layout of a struct. `known` ends the recursion in structs that contain themselves."""
    struct = f"{schema.group}.{schema.package}.{schema.name}"
    if struct in known:
        return known[struct]
    layout = known[struct] = Layout(_zeros(struct, schema, minor))
    for name, child in schema.properties.items():
        if child.type in ("array", "map") and name in layout.zeros:
            layout.collections.add(name)
        held = child.items if child.type in ("array", "map") else child
        if held is not None and held.type == "object":
            place = {"object": layout.structs, "array": layout.lists, "map": layout.maps}[child.type]
            place[name] = _compile(held, minor, known)
    return layout


def _zeros(struct: str, schema: Schema, minor: int) -> Object:
    if struct == "meta.v1.ObjectMeta" and minor < _OMITS_CREATION_TIMESTAMP_SINCE:
        return {"creationTimestamp": None}
    listed = _table().get(struct)
    if listed is None:
        guessed = [name for name in schema.properties if name in schema.required or name in _ALWAYS_WRITTEN]
        listed = {name: _ZERO_BY_TYPE.get(schema.properties[name].type) for name in guessed}
    listed = listed | _NEWER_FIELDS.get(struct, {})
    written = [
        name
        for name in listed
        if name in schema.properties and minor < _OMITTED_SINCE.get(f"{struct}.{name}", math.inf)
    ]
    return {name: listed[name] for name in written}
