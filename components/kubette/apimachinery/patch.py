"""Pure: the three kinds of patches: JSON (RFC 6902), merge (RFC 7396), strategic merge (upstream's, by the schema's
patch marks).

Arguments are not changed; results share unchanged parts with them, so treat both as read-only.
"""

from typing import Any

import orjson

from kubette.apimachinery import go_values
from kubette.apimachinery.schema import Schema
from kubette.apimachinery.validation import copy

# Upstream's limit on operations of one JSON patch (--max-json-patch-operations).
JSON_PATCH_OPERATIONS_MAX = 10_000
# The limit on the total size that `copy` operations add. Forty of them could double a kilobyte to a petabyte.
JSON_PATCH_COPY_BYTES_MAX = 3 * 1024 * 1024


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
            if not isinstance(operation.get(name, ""), str):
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
            copied += _size(_get(out, str(operation.get("from")), "copy"))
            if copied > JSON_PATCH_COPY_BYTES_MAX:
                raise PatchError(
                    f"Unable to complete the copy, the accumulated size increase of copy is {copied}, "
                    "exceeding the limit"
                )
        out = _operate(out, operation)
    return out


def _size(value: object) -> int:
    try:
        return len(orjson.dumps(value))
    except orjson.JSONEncodeError:
        raise PatchError("exceeded max depth") from None


def _operate(doc: Any, operation: dict[str, Any]) -> Any:
    op = operation.get("op")
    path = operation.get("path")
    if not isinstance(path, str):
        raise PatchError(f"{op} operation does not apply: doc is missing path: missing value")
    match op:
        case "add":
            return _add(doc, path, copy(operation.get("value")), "add")
        case "remove":
            return _remove(doc, path, "remove")[0]
        case "replace":
            if path == "":
                return _whole(operation.get("value"), doc)
            holder, key = _find(doc, path, "replace")
            # Upstream's library does not mind when a field to be replaced is absent.
            holder[_index(holder, key, "replace") if isinstance(holder, list) else key] = copy(operation.get("value"))
            return doc
        case "move":
            doc, value = _remove(doc, str(operation.get("from")), "move")
            return _add(doc, path, value, "move")
        case "copy":
            return _add(doc, path, copy(_get(doc, str(operation.get("from")), "copy")), "copy")
        case "test":
            holder, key = _find(doc, path, "test") if path else ({"": doc}, "")
            found = holder[_index(holder, key, "test")] if isinstance(holder, list) else holder.get(key)
            if found != operation.get("value") or isinstance(found, bool) != isinstance(operation.get("value"), bool):
                raise PatchTestFailed(f"testing value {path} failed: test failed")
            return doc
    raise PatchError(f"Unexpected kind: {op}")


def _whole(value: Any, doc: Any) -> Any:
    """Return the result of replacing the whole document with `value`.

    A value that is not an object changes nothing, because upstream's library ignores it.
    """
    return copy(value) if isinstance(value, dict) else doc


def _tokens(path: str, op: str) -> list[str]:
    if path and not path.startswith("/"):
        raise PatchError(f"{op} operation does not apply: doc is missing path: {path}: missing value")
    return [token.replace("~1", "/").replace("~0", "~") for token in path.split("/")[1:]]


def _index(items: list[object], token: str, op: str) -> int:
    try:
        index = int(token)
    except ValueError:
        raise PatchError(f'{op} operation does not apply: strconv.Atoi: parsing "{token}": invalid syntax') from None
    if not -len(items) <= index < len(items):
        raise PatchError(
            f"{op} operation does not apply: Unable to access invalid index: {index}: invalid index referenced"
        )
    return index


def _get(doc: Any, path: str, op: str) -> Any:
    for token in _tokens(path, op):
        if isinstance(doc, list):
            doc = doc[_index(doc, token, op)]
        elif isinstance(doc, dict) and token in doc:
            doc = doc[token]
        else:
            raise PatchError(f"{op} operation does not apply: doc is missing path: {path}: missing value")
    return doc


def _find(doc: Any, path: str, op: str) -> tuple[Any, str]:
    """Return the container and the key at which a path ends."""
    parent, _, _ = path.rpartition("/")
    try:
        holder = _get(doc, parent, op)
    except PatchError:
        holder = None
    if not isinstance(holder, dict | list):
        who = "is" if op == "test" else "doc is"
        shown = f'"{path}"' if op in ("add", "remove") else path
        raise PatchError(f"{op} operation does not apply: {who} missing path: {shown}: missing value")
    return holder, _tokens(path, op)[-1]


def _add(doc: Any, path: str, value: Any, op: str) -> Any:
    if path == "":
        return _whole(value, doc)
    holder, key = _find(doc, path, op)
    if isinstance(holder, dict):
        holder[key] = value
    elif key == "-":
        holder.append(value)
    else:
        index = len(holder) if key == str(len(holder)) else _index(holder, key, op)
        holder.insert(index, value)
    return doc


def _remove(doc: Any, path: str, op: str) -> tuple[Any, Any]:
    if path == "":
        raise PatchError(f"{op} operation does not apply: doc is missing path: {path}: missing value")
    holder, key = _find(doc, path, op)
    if isinstance(holder, list):
        return doc, holder.pop(_index(holder, key, op))
    if key not in holder:
        raise PatchError(f"error in {op} for path: '{path}': Unable to remove nonexistent key: {key}: missing value")
    return doc, holder.pop(key)


def merge_patch(doc: Any, patch: Any) -> Any:
    """Apply a merge patch (RFC 7396): maps merge, null removes a key, and any other value replaces.

    As upstream, null also removes keys from maps inside lists.
    """
    if isinstance(patch, list):
        return [merge_patch(None, one) for one in patch]
    if not isinstance(patch, dict):
        return patch
    out = dict(doc) if isinstance(doc, dict) else {}
    for key, value in patch.items():
        if value is None:
            out.pop(key, None)
        else:
            out[key] = merge_patch(out.get(key), value)
    return out


_DIRECTIVE = "$patch"
_RETAIN_KEYS = "$retainKeys"
_DELETE_FROM = "$deleteFromPrimitiveList/"
_SET_ORDER = "$setElementOrder/"


def strategic_merge_patch(doc: dict[str, Any], patch: dict[str, Any], schema: Schema | None) -> dict[str, Any]:
    """Apply a strategic merge patch, with directives such as `$patch: delete`. Lists marked `merge` merge by key."""
    if not isinstance(patch, dict):
        raise PatchError("Invalid JSON Patch")
    return _merge_map(doc, patch, schema)


def _merge_map(original: dict[str, Any], patch: dict[str, Any], schema: Schema | None) -> dict[str, Any]:
    directive = patch.get(_DIRECTIVE)
    if directive == "replace":
        return {key: _plain(value) for key, value in patch.items() if value is not None and not _is_directive(key)}
    if directive == "delete":
        return {}
    if directive not in (None, "merge"):
        raise PatchError(f"unknown patch type: {go_values.text(directive)} in map: {go_values.text(patch)}")
    out = dict(original)
    retained = patch.get(_RETAIN_KEYS)
    if retained is not None:
        _check_retain_keys(patch, retained)
        out = {key: value for key, value in out.items() if key in retained}
    orders: dict[str, list[Any]] = {}
    deletions: dict[str, list[Any]] = {}
    for key, value in patch.items():
        if key.startswith(_SET_ORDER):
            orders[key.removeprefix(_SET_ORDER)] = _list(value, key)
        elif key.startswith(_DELETE_FROM):
            deletions[key.removeprefix(_DELETE_FROM)] = _list(value, key)
    for key, value in patch.items():
        if key in (_DIRECTIVE, _RETAIN_KEYS) or key.startswith((_SET_ORDER, _DELETE_FROM)):
            continue
        if value is None:
            out.pop(key, None)
            continue
        field = schema.property(key) if schema is not None else None
        out[key] = _merge_value(out.get(key), value, field, orders.get(key))
    for key, gone in deletions.items():
        if isinstance(out.get(key), list):
            out[key] = [item for item in out[key] if item not in gone]
    for key, order in orders.items():
        # An order without a patch of the list itself only sorts what is there.
        if key not in patch and isinstance(out.get(key), list):
            field = schema.property(key) if schema is not None else None
            if field is not None and "merge" in field.patch_strategies:
                out[key] = _ordered(out[key], order, out[key], field.patch_merge_key)
    return out


def _list(value: Any, key: str) -> list[Any]:
    if not isinstance(value, list):
        raise PatchError(f"expected a []interface {{}}, but received a {go_values.TYPES[type(value)]}")
    return value


def _check_retain_keys(patch: dict[str, Any], retained: Any) -> None:
    given = [key for key, value in patch.items() if not key.startswith("$") and value is not None]
    if not isinstance(retained, list) or any(key not in retained for key in given):
        raise PatchError("invalid patch format of retainKeys")


def _check_order(patch: list[Any], order: list[Any], merge_key: str) -> None:
    """Check that the patch's items appear in its $setElementOrder, in the same order."""

    def identity(item: Any) -> Any:
        return item.get(merge_key) if merge_key and isinstance(item, dict) else item

    given = [item for item in patch if not (isinstance(item, dict) and _DIRECTIVE in item)]
    rest = iter([identity(item) for item in order])
    if not all(identity(item) in rest for item in given):
        lists = go_values.text(given), go_values.text(order)
        raise PatchError(f"The order in patch list:\n{lists[0]}\n doesn't match $setElementOrder list:\n{lists[1]}\n")


def _merge_value(original: Any, patch: Any, schema: Schema | None, order: list[Any] | None) -> Any:
    if isinstance(patch, dict):
        if isinstance(original, dict) and not (schema is not None and "replace" in schema.patch_strategies):
            return _merge_map(original, patch, schema)
        return _plain(patch) if patch.get(_DIRECTIVE) != "delete" else {}
    if isinstance(patch, list) and schema is not None and "merge" in schema.patch_strategies:
        # A list that is new is taken as it is, whatever its keys.
        if isinstance(original, list) or order is not None:
            return _merge_list(original if isinstance(original, list) else [], patch, schema, order)
    return _plain(patch, keeps_nulls=isinstance(original, list))


def _plain(value: Any, keeps_nulls: bool = False) -> Any:
    """Strip nulls and directives from a patch's value for a field that did not exist.

    Upstream keeps the nulls in new items of an existing list.
    """
    if isinstance(value, dict):
        return {
            key: _plain(item, keeps_nulls)
            for key, item in value.items()
            if (keeps_nulls or item is not None) and not _is_directive(key)
        }
    if isinstance(value, list):
        kept = [
            item for item in value if not (isinstance(item, dict) and item.get(_DIRECTIVE) in ("delete", "replace"))
        ]
        return [_plain(item, keeps_nulls) for item in kept]
    return value


def _is_directive(key: str) -> bool:
    return key in (_DIRECTIVE, _RETAIN_KEYS) or key.startswith((_SET_ORDER, _DELETE_FROM))


def _merge_list(original: list[Any], patch: list[Any], schema: Schema, order: list[Any] | None) -> list[Any]:
    merge_key = schema.patch_merge_key
    items = schema.items
    if order is not None:
        _check_order(patch, order, merge_key)
    if not merge_key:
        merged = list(original)
        for item in patch:
            if item not in merged:
                merged.append(item)
        return _ordered(merged, order if order is not None else patch, original, "")
    for item in patch:
        if not isinstance(item, dict):
            raise PatchError(
                f"list element types are not identical: [{go_values.text(original)} {go_values.text(patch)}]"
            )
        if item.get(_DIRECTIVE) == "replace":
            return [_plain(one) for one in patch if one.get(_DIRECTIVE) != "replace"]
    merged = list(original)
    plain: list[Any] = []
    for item in patch:
        if merge_key not in item:
            raise PatchError(f"map: {go_values.text(item)} does not contain declared merge key: {merge_key}")
        wanted = item[merge_key]
        position = next(
            (index for index, one in enumerate(merged) if isinstance(one, dict) and one.get(merge_key) == wanted), None
        )
        directive = item.get(_DIRECTIVE)
        if directive == "delete":
            merged = [one for one in merged if not (isinstance(one, dict) and one.get(merge_key) == wanted)]
            continue
        if directive not in (None, "merge"):
            raise PatchError(f"unknown patch type: {go_values.text(directive)} in map: {go_values.text(item)}")
        plain.append(item)
        if position is None:
            merged.append(_plain(item, keeps_nulls=True))
        else:
            merged[position] = _merge_map(merged[position], item, items)
    return _ordered(merged, order if order is not None else plain, original, merge_key)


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
