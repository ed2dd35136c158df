"""Pure: makes the strategic merge patch that `kubectl edit` sends (`CreateTwoWayMergePatch`).

The patch names only what was edited, so it leaves alone what others have changed meanwhile.
"""

from typing import Any

import orjson

from kubette.apimachinery import go_values
from kubette.apimachinery.patch import DELETE_FROM, DIRECTIVE, RETAIN_KEYS, SET_ORDER, PatchError
from kubette.apimachinery.schema import Schema

Map = dict[str, Any]


def between(original: Map, edited: Map, schema: Schema | None) -> Map:
    """Return the patch that turns one object into the other. Raises PatchError for a list that cannot be merged."""
    return {} if _is_same(original, edited) else _of_map(original, edited, schema, retains_keys=False)


def _of_map(original: Map, edited: Map, schema: Schema | None, retains_keys: bool) -> Map:
    patch: Map = dict.fromkeys(original.keys() - edited.keys())
    for key, value in edited.items():
        if key in original:
            patch |= _of_field(key, original[key], value, schema.property(key) if schema else None)
        else:
            patch[key] = value
    if retains_keys and patch and (kept := sorted(key for key, value in edited.items() if value is not None)):
        patch[RETAIN_KEYS] = kept
    return patch


def _of_field(key: str, before: object, after: object, schema: Schema | None) -> Map:
    strategies = schema.patch_strategies if schema else ()
    if isinstance(before, dict) and isinstance(after, dict):
        if "replace" in strategies:
            return {key: after}
        inner = _of_map(before, after, schema, "retainKeys" in strategies)
        return {key: inner} if inner else {}
    if _is_same(before, after):
        return {}
    if not (schema and "merge" in strategies and isinstance(before, list) and isinstance(after, list) and before):
        return {key: after}
    parts = _of_items(key, before, after, schema) if schema.patch_merge_key else _of_scalars(key, before, after)
    return {name: items for name, items in parts.items() if items}


def _is_same(before: object, after: object) -> bool:
    """Compare as JSON does, in which `true` is not 1."""
    return before == after and len({orjson.dumps(each, option=orjson.OPT_SORT_KEYS) for each in (before, after)}) == 1


def _of_scalars(key: str, before: list[object], after: list[object]) -> dict[str, list[object]]:
    return {
        key: [item for item in after if item not in before],
        DELETE_FROM + key: sorted((item for item in before if item not in after), key=str),
        SET_ORDER + key: after,
    }


def _of_items(key: str, before: list[Map], after: list[Map], schema: Schema) -> dict[str, list[object]]:
    merge_key = schema.patch_merge_key
    old = {_identity(item, merge_key): item for item in before}
    new = {_identity(item, merge_key): item for item in after}
    if len(old) < len(before) or len(new) < len(after):
        # A key occurs twice, as a port does for TCP and UDP. kubectl's patch may then hit the wrong item.
        return {key: [*after, {DIRECTIVE: "replace"}]}
    changes: list[object] = []
    for identity, item in new.items():
        if identity not in old:
            changes.append(item)
        elif inner := _of_map(old[identity], item, schema.items, "retainKeys" in schema.patch_strategies):
            changes.append({**inner, merge_key: item[merge_key]})
    changes += [{DIRECTIVE: "delete", merge_key: old[gone][merge_key]} for gone in sorted(old.keys() - new.keys())]
    return {key: changes, SET_ORDER + key: [{merge_key: item[merge_key]} for item in after]}


def _identity(item: object, merge_key: str) -> str:
    if not isinstance(item, dict) or merge_key not in item:
        raise PatchError(f"map: {go_values.text(item)} does not contain declared merge key: {merge_key}")
    return str(item[merge_key])
