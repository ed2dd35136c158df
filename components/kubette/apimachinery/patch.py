"""Pure: JSON patches (RFC 6902), and upstream's strategic merge patches, which follow the schema's marks.

Arguments are not changed; results share unchanged parts with them, so treat both as read-only.
"""

from dataclasses import dataclass
from typing import Any

import orjson

from kubette.apimachinery import go_values, zero_values
from kubette.apimachinery.schema import Schema
from kubette.apimachinery.validation import copy
from kubette.stdx import go_integers

# Upstream's limit on operations of one JSON patch (--max-json-patch-operations).
JSON_PATCH_OPERATIONS_MAX = 10_000
# The limit on the total size that `copy` operations add. Forty of them could double a kilobyte to a petabyte.
JSON_PATCH_COPY_BYTES_MAX = 3 * 1024 * 1024
# The operations, and how each one says that the parent of its path does not exist.
_MISSING = {
    "add": 'doc is missing path: "{}"',
    "remove": 'doc is missing path: "{}"',
    "replace": "doc is missing path: {}",
    "move": "doc is missing destination path: {}",
    "copy": "doc is missing destination path: {}",
    "test": "is missing path: {}",
}


class PatchError(ValueError):
    """The patch does not apply; the message is upstream's."""


class PatchTestFailed(PatchError):
    """A `test` operation has found another value."""


class PatchTooLarge(PatchError):
    """The patch has too many operations."""


def check_operations(operations: object) -> None:
    """Raise PatchError if the value is not a well-formed JSON patch."""
    if not isinstance(operations, list):
        raise PatchError(
            f"json: cannot unmarshal {go_values.kind(operations)} into Go value of type []handlers.jsonPatchOp"
        )
    if len(operations) > JSON_PATCH_OPERATIONS_MAX:
        raise PatchTooLarge(
            f"The allowed maximum operations in a JSON patch is {JSON_PATCH_OPERATIONS_MAX}, got {len(operations)}"
        )
    for operation in operations:
        if not isinstance(operation, dict):
            raise PatchError(
                f"json: cannot unmarshal {go_values.kind(operation)} into Go value of type handlers.jsonPatchOp"
            )
        for name in ("op", "from", "path"):
            if not isinstance(operation.get(name), str | None):
                raise PatchError(
                    f"json: cannot unmarshal {go_values.kind(operation[name])} into Go struct field "
                    f"jsonPatchOp.{name} of type string"
                )


def json_patch(doc: dict[str, Any], operations: list[dict[str, Any]]) -> dict[str, Any]:
    """Apply a JSON patch (RFC 6902) whose operations have passed `check_operations`.

    Raises PatchError when one does not apply or a test fails.
    """
    out: dict[str, Any] = copy(doc)
    copied = 0
    for operation in operations:
        if operation.get("op") == "copy":
            copied += _size(_source(out, operation).get())
            if copied > JSON_PATCH_COPY_BYTES_MAX:
                raise PatchError(
                    f"Unable to complete the copy, the accumulated size increase of copy is {copied}, "
                    f"exceeding the limit {JSON_PATCH_COPY_BYTES_MAX}"
                )
        out = _operate(out, operation)
    return out


def _size(value: object) -> int:
    try:
        return len(orjson.dumps(value))
    except orjson.JSONEncodeError:
        raise PatchError("exceeded max depth") from None


@dataclass(frozen=True, slots=True)
class _Place:
    """A key of a map or an index of a list. `context` is how errors about it begin.

    Upstream's library goes beyond the RFC: a negative index counts from the end, and an absent key reads as null.
    """

    holder: dict[str, Any] | list[Any]
    key: str
    context: str = ""

    def get(self) -> Any:
        if isinstance(self.holder, dict):
            return self.holder.get(self.key)
        return self.holder[self._index(len(self.holder))]

    def replace(self, value: object) -> None:
        if isinstance(self.holder, dict):
            self.holder[self.key] = value
        else:
            self.holder[self._index(len(self.holder))] = value

    def add(self, value: object) -> None:
        if isinstance(self.holder, dict):
            self.holder[self.key] = value
        elif self.key == "-":
            self.holder.append(value)
        else:
            self.holder.insert(self._index(len(self.holder) + 1), value)

    def remove(self) -> Any:
        if isinstance(self.holder, list):
            return self.holder.pop(self._index(len(self.holder)))
        if self.key not in self.holder:
            raise PatchError(f"{self.context}: Unable to remove nonexistent key: {self.key}: missing value")
        return self.holder.pop(self.key)

    def _index(self, length: int) -> int:
        try:
            index = go_integers.atoi(self.key)
        except ValueError as error:
            raise PatchError(f"{self.context}: {error}") from None
        if not -length <= index < length:
            raise PatchError(f"{self.context}: Unable to access invalid index: {index}: invalid index referenced")
        return index % length


def _operate(doc: Any, operation: dict[str, Any]) -> Any:
    op = operation.get("op")
    if not isinstance(op, str) or op not in _MISSING:
        raise PatchError(f"Unexpected kind: {'unknown' if op is None else op}")
    path = operation.get("path")
    if not isinstance(path, str):
        raise PatchError(f"{op} operation failed to decode path: missing value")
    value = copy(operation.get("value"))
    if op == "replace" and not path:
        if not isinstance(value, dict):
            raise PatchError("replace operation value must be object or array")
        return value
    if op == "move":
        value = _source(doc, operation).remove()
    elif op == "copy":
        value = copy(_source(doc, operation).get())
    place = _Place([doc], "0") if op == "test" and not path else _find(doc, path, op, _MISSING[op])
    if op == "test":
        if not _is_same(place.get(), value):
            raise PatchTestFailed(f"testing value {path} failed: test failed")
    elif op == "remove":
        place.remove()
    elif op == "replace":
        place.replace(value)
    else:
        place.add(value)
    return doc


def _is_same(left: object, right: object) -> bool:
    """Compare two values by their text, as upstream's library does. So 1, 1.0 and true all differ."""
    try:
        return orjson.dumps(left, option=orjson.OPT_SORT_KEYS) == orjson.dumps(right, option=orjson.OPT_SORT_KEYS)
    except orjson.JSONEncodeError:
        raise PatchError("exceeded max depth") from None


def _source(doc: Any, operation: dict[str, Any]) -> _Place:
    op = operation["op"]
    if not isinstance(operation.get("from"), str):
        raise PatchError(f"{op} operation failed to decode from: operation, missing from field: missing value")
    return _find(doc, operation["from"], op, "doc is missing from path: {}")


def _find(doc: Any, path: str, op: str, missing: str) -> _Place:
    """Return the place at which a path ends. As upstream, whatever precedes its first slash is ignored."""
    keys = [key.replace("~1", "/").replace("~0", "~") for key in path.split("/")[1:]]
    try:
        for key in keys[:-1]:
            doc = _Place(doc, key).get() if isinstance(doc, dict | list) else None
    except PatchError:
        doc = None
    if not keys or not isinstance(doc, dict | list):
        raise PatchError(f"{op} operation does not apply: {missing.format(path)}: missing value")
    return _Place(doc, keys[-1], f"error in {op} for path: '{path}'")


DIRECTIVE = "$patch"
RETAIN_KEYS = "$retainKeys"
DELETE_FROM = "$deleteFromPrimitiveList/"
SET_ORDER = "$setElementOrder/"


def strategic_merge_patch(doc: dict[str, Any], patch: dict[str, Any], schema: Schema | None) -> dict[str, Any]:
    """Apply a strategic merge patch, with directives such as `$patch: delete`. Lists marked `merge` merge by key."""
    if not isinstance(patch, dict):
        raise PatchError("Invalid JSON Patch")
    return _merge_map(doc, patch, schema)


def _merge_map(original: dict[str, Any], patch: dict[str, Any], schema: Schema | None) -> dict[str, Any]:
    directive = patch.get(DIRECTIVE)
    if directive == "replace":
        return {key: copy(value) for key, value in patch.items() if value is not None and key != DIRECTIVE}
    if directive == "delete":
        return {}
    if DIRECTIVE in patch:
        raise PatchError(f"unknown patch type: {go_values.text(directive)} in map: {go_values.text(patch)}")
    out = dict(original)
    retained: Any = patch.get(RETAIN_KEYS)
    if RETAIN_KEYS in patch:
        _check_retain_keys(patch, retained)
        out = {key: value for key, value in out.items() if key in retained}
    orders: dict[str, list[Any]] = {}
    deletions: dict[str, list[Any]] = {}
    for key, value in patch.items():
        if key.startswith(SET_ORDER):
            orders[key.removeprefix(SET_ORDER)] = _list(value, key)
            _list(patch.get(key.removeprefix(SET_ORDER), []), key)
        elif key.startswith(DELETE_FROM):
            deletions[key.removeprefix(DELETE_FROM)] = _list(value, key)
    for key, value in patch.items():
        if key in (DIRECTIVE, RETAIN_KEYS) or key.startswith((SET_ORDER, DELETE_FROM)):
            continue
        if value is None:
            out.pop(key, None)
            continue
        field = schema.property(key) if schema is not None else None
        before = out.get(key)
        if (
            before is None
            and isinstance(value, dict)
            and schema is not None
            and zero_values.is_always_struct(schema, key)
        ):
            before = {}
        if _has_directive(value) and not isinstance(before, dict):
            out.pop(key, None)  # As upstream, even `$patch: replace` adds nothing where there is nothing to replace.
        else:
            out[key] = _merge_value(before, value, field, orders.get(key))
    for key, gone in deletions.items():
        if isinstance(out.get(key), list):
            out[key] = [item for item in out[key] if item not in gone]
    for key, order in orders.items():
        # An order without a patch of the list itself only sorts what is there.
        if key not in patch and isinstance(out.get(key), list):
            field = schema.property(key) if schema is not None else None
            if field is not None:
                _check_keys(order, field.patch_merge_key)
                out[key] = _ordered(out[key], order, out[key], field.patch_merge_key)
    return out


def _list(value: Any, key: str) -> list[Any]:
    if not isinstance(value, list):
        found = "%!s(<nil>)" if value is None else go_values.TYPES[type(value)]
        raise PatchError(f"expected a []interface {{}}, but received a {found}")
    return value


def _check_retain_keys(patch: dict[str, Any], retained: Any) -> None:
    given = [key for key, value in patch.items() if not key.startswith("$") and value is not None]
    if not isinstance(retained, list) or any(key not in retained for key in given):
        raise PatchError("invalid patch format of retainKeys")


def _check_order(patch: list[Any], order: list[Any], merge_key: str) -> None:
    """Check that the patch's items appear in its $setElementOrder, in the same order."""

    def identity(item: Any) -> Any:
        return item.get(merge_key) if merge_key and isinstance(item, dict) else item

    given = [item for item in patch if not _has_directive(item)]
    rest = iter([identity(item) for item in order])
    if order and not all(identity(item) in rest for item in given):
        lists = go_values.text(patch), go_values.text(order)
        raise PatchError(f"The order in patch list:\n{lists[0]}\n doesn't match $setElementOrder list:\n{lists[1]}\n")


def _check_keys(items: list[Any], merge_key: str) -> None:
    for item in items if merge_key else ():
        if not isinstance(item, dict):
            raise PatchError(f"value for key {items.index(item)} is not a map")
        if merge_key not in item:
            raise PatchError(f"map: {go_values.text(item)} does not contain declared merge key: {merge_key}")


def _merge_value(original: Any, patch: Any, schema: Schema | None, order: list[Any] | None) -> Any:
    """Return a field's new value. Directives stay in what replaces a value, and are unknown fields there."""
    strategies = schema.patch_strategies if schema is not None else ()
    if isinstance(patch, dict) and isinstance(original, dict):
        return copy(patch) if "replace" in strategies else _merge_map(original, patch, schema)
    if isinstance(patch, list) and schema is not None and "merge" in strategies:
        # A list that is new is taken as it is, whatever its keys.
        if isinstance(original, list) or order is not None:
            return _merge_list(original if isinstance(original, list) else [], patch, schema, order)
    return copy(patch) if isinstance(original, list) else _plain(patch)


def _plain(value: Any) -> Any:
    """Strip nulls, and maps that have a `$patch`, from a patch's value for a field that did not exist."""
    if isinstance(value, dict):
        return {key: _plain(item) for key, item in value.items() if item is not None and not _has_directive(item)}
    if isinstance(value, list):
        return [_plain(item) for item in value if not _has_directive(item)]
    return value


def _has_directive(value: object) -> bool:
    return isinstance(value, dict) and DIRECTIVE in value


def _merge_list(original: list[Any], patch: list[Any], schema: Schema, order: list[Any] | None) -> list[Any]:
    merge_key = schema.patch_merge_key
    if order is not None:
        _check_keys(order, merge_key)
        _check_order(patch, order, merge_key)
    if len({*map(type, original), *map(type, patch)}) > 1:
        raise PatchError(f"list element types are not identical: [{go_values.text(original)} {go_values.text(patch)}]")
    if not merge_key:
        merged: list[Any] = []
        for item in (*original, *patch):
            if item not in merged:
                merged.append(item)
        return _ordered(merged, order or patch, original, "")
    merged = _without_deleted(original, patch, merge_key)
    plain = [item for item in patch if not _has_directive(item)]
    _check_keys(plain, merge_key)
    if any(_has_directive(item) and item[DIRECTIVE] == "replace" for item in patch):
        return list(map(copy, plain))
    remaining = list(merged)
    for item in plain:
        position = next((index for index, one in enumerate(merged) if one.get(merge_key) == item[merge_key]), None)
        if position is None:
            merged.append(copy(item))
        else:
            merged[position] = _merge_map(merged[position], item, schema.items)
    return _ordered(merged, order or plain, remaining, merge_key)


def _without_deleted(original: list[Any], patch: list[Any], merge_key: str) -> list[Any]:
    """Check the directives of a list and carry out its deletions, which come first wherever they stand."""
    kept = list(original)
    for item in filter(_has_directive, patch):
        directive = item[DIRECTIVE]
        if directive == "delete":
            _check_keys([item], merge_key)
            kept = [one for one in kept if one.get(merge_key) != item[merge_key]]
        elif directive == "merge":
            raise PatchError("merging lists cannot yet be specified in the patch")
        elif directive != "replace":
            raise PatchError(f"unknown patch type: {go_values.text(directive)} in map: {go_values.text(item)}")
    return kept


def _ordered(merged: list[Any], order: list[Any], original: list[Any], merge_key: str) -> list[Any]:
    """Interleave the patch's items, in the patch's order, with the server's own items, in the server's order."""

    def identity(item: Any) -> Any:
        return item.get(merge_key) if merge_key and isinstance(item, dict) else item

    wanted = [identity(item) for item in order]
    server = [identity(item) for item in original]
    patched = sorted(
        (item for item in merged if identity(item) in wanted), key=lambda item: wanted.index(identity(item))
    )
    # Items with the same key end up together, at the position of the first. An `env` list written by `create` may have
    # such duplicates.
    own = sorted(
        (item for item in merged if identity(item) not in wanted), key=lambda item: server.index(identity(item))
    )
    out: list[Any] = []
    while patched and own:
        left = identity(own[0])
        right = identity(patched[0])
        first = left in server and right in server and server.index(left) < server.index(right)
        out.append(own.pop(0) if first else patched.pop(0))
    return [*out, *own, *patched]
