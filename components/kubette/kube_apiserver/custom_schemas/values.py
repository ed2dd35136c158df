"""Pure: validates a value against the keywords of OpenAPI, in the order and words of kube-openapi's validator.

Ratcheting (KEP-4008): a value that an update leaves unchanged is not validated, so a schema may become stricter than
the objects are. The old value of a field is found by its name, that of a list's item by its keys; items of other lists
have none.
"""

import math
from typing import Any

from kubette.api.changes import Change
from kubette.apimachinery import field_errors, go_values
from kubette.apimachinery.field_errors import FieldError, child, show
from kubette.kube_apiserver.custom_schemas import formats, keywords
from kubette.kube_apiserver.custom_schemas.keywords import INT_OR_STRING, LIST_TYPE, NO_PATH, Node, canonical

_NAMES_MINIMUMS = Change(38)  # A value below its minimum size gets an error of its own type.
ABSENT: Any = object()

_TYPES = {
    str: "string",
    bool: "boolean",
    int: "integer",
    float: "number",
    list: "array",
    dict: "object",
    type(None): "null",
}
_LIMIT_LABELS = {"multipleOf": "MultipleOf", "minimum": "Minimum boundary", "maximum": "Maximum boundary"}
_COMBINING = frozenset({*keywords.JUNCTORS, "not"})


class WrongType(FieldError):
    """A type error. It is printed like any invalid value, but has its own machine-readable reason."""

    @property
    def reason(self) -> str:
        return "FieldValueTypeInvalid"


def errors(value: object, node: Node, minor: int, old: object = ABSENT, root: str = "") -> list[FieldError]:
    """Validate the value at the path `root`. An error's field is a full path, but its message uses a relative one."""
    walk = _Walk(root, minor)
    walk.check(value, node, "", old)
    return list({str(error): error for error in walk.errors}.values())


def pattern_of(text: str) -> Any:
    """Compile a pattern with RE2, as upstream does, so that no match takes long. Raises ValueError."""
    from kubette.api.cel import regex

    return regex.compile_pattern(text)


def _is_unchanged(value: object, old: object) -> bool:
    if old is ABSENT or value != old:
        return False
    return canonical(value) == canonical(old) or {type(value), type(old)} == {int, float}


def _is_multiple(value: float, factor: float) -> bool:
    if type(value) is int and type(factor) is int:
        return value % factor == 0
    times = value / factor
    return abs(times) < 2**53 and math.isclose(times, round(times))


class _Walk:
    def __init__(self, root: str, minor: int) -> None:
        self._root = root
        self._minor = minor
        self.errors: list[FieldError] = []
        self.visited = 0

    def _field(self, path: str) -> str:
        return child(self._root, path) if path else self._root or NO_PATH

    def _should(self, path: str, value: object, what: str) -> None:
        self.errors.append(field_errors.invalid(self._field(path), value, f"{path} in body should {what}"))

    def _whole(self, text: str) -> None:
        self.errors.append(field_errors.invalid(self._field(""), "", text))

    def _wrong_type(self, path: str, wanted: str, found: str) -> None:
        self.errors.append(
            WrongType(
                "Invalid value", self._field(path), found, f"{path} in body must be of type {wanted}: {show(found)}"
            )
        )

    def check(self, value: Any, node: Node, path: str, old: Any = ABSENT) -> None:
        if _is_unchanged(value, old):
            return
        self.visited += 1
        form = _TYPES[type(value)]
        if form != node.get("type"):
            self._other_type(form, node, path)
        if value is not None and not _COMBINING.isdisjoint(node):
            self._combined(value, node, path)
        if form == "string":
            self._string(value, node, path)
        elif form in ("integer", "number"):
            self._number(value, node, path)
        elif form == "array":
            self._array(value, node, path, old)
        if "enum" in node and (
            value is None
            or not any(value == one and (type(one) is bool) == (form == "boolean") for one in node["enum"])
        ):
            allowed = [one if isinstance(one, str) else canonical(one).decode() for one in node["enum"]]
            self.errors.append(field_errors.not_supported(self._field(path), value, allowed))
        if form == "object":
            self._object(value, node, path, old if isinstance(old, dict) else {})

    def _other_type(self, form: str, node: Node, path: str) -> None:
        wanted = "integer,string" if INT_OR_STRING in node else node.get("type")
        if (
            not wanted
            or form in wanted
            or (form, wanted) == ("integer", "number")
            or (form == "null" and "nullable" in node)
        ):
            return
        if form not in ("null", "string", "array") and formats.recognized(node, self._minor):
            self._wrong_type(path, node["format"], {"integer": "int64", "number": "float64"}.get(form, ""))
        else:
            self._wrong_type(path, wanted, form)

    def _tried(self, value: object, nodes: list[Node], path: str) -> tuple[int, list["_Walk"]]:
        """Return how many of the schemas the value matches, and the walk through each."""
        walks = [_Walk(self._root, self._minor) for _ in nodes]
        for walk, node in zip(walks, nodes, strict=True):
            walk.check(value, node, path)
        return sum(not walk.errors for walk in walks), walks

    def _closest(self, walks: list["_Walk"]) -> None:
        """Report the errors of the failed alternative that got furthest, since it was probably the intended one."""
        closest = max(walks, key=lambda walk: walk.visited)
        self.errors += closest.errors
        self.visited += closest.visited

    def _combined(self, value: object, node: Node, path: str) -> None:
        if "anyOf" in node:
            fitting, walks = self._tried(value, node["anyOf"], path)
            if not fitting:
                self._whole(f"{show(path)} must validate at least one schema (anyOf)")
                self._closest(walks)
        if "oneOf" in node:
            fitting, walks = self._tried(value, node["oneOf"], path)
            if fitting != 1:
                found = f"{fitting} valid alternatives" if fitting else "none valid"
                self._whole(f"{show(path)} must validate one and only one schema (oneOf). Found {found}")
            if not fitting:
                self._closest(walks)
        if "allOf" in node:
            fitting, walks = self._tried(value, node["allOf"], path)
            self.errors += [error for walk in walks for error in walk.errors]
            if fitting < len(walks):
                self._whole(
                    f"{show(path)} must validate all the schemas (allOf)" + ("" if fitting else ". None validated")
                )
        if "not" in node and self._tried(value, [node["not"]], path)[0]:
            self._whole(f"{show(path)} must not validate the schema (not)")

    def _string(self, value: str, node: Node, path: str) -> None:
        if len(value) > node.get("maxLength", math.inf):
            self.errors.append(field_errors.too_long(self._field(path), node["maxLength"]))
        elif len(value) < node.get("minLength", 0) and _NAMES_MINIMUMS.is_in(self._minor):
            self.errors.append(field_errors.too_short(self._field(path), node["minLength"]))
        elif len(value) < node.get("minLength", 0):
            self._should(path, value, f"be at least {node['minLength']} chars long")
        elif "pattern" in node and not pattern_of(node["pattern"]).search(value):
            self._should(path, value, f"match '{node['pattern']}'")
        if "format" in node and (fits := formats.check_of(node["format"], self._minor)) and not fits(value):
            self._wrong_type(path, node["format"], value)

    def _number(self, value: float, node: Node, path: str) -> None:
        if self._minor >= formats.NUMBERS_SINCE_MINOR and not formats.is_in_range(value, node):
            self._out_of_range("Checked", node, path)
        if "multipleOf" in node:
            factor = self._limit("multipleOf", value, node, path)
            if factor <= 0:
                why = f"factor MultipleOf declared for {path} must be positive: {go_values.text(factor)}"
                self.errors.append(field_errors.invalid(self._field(path), factor, why))
            elif not _is_multiple(value, factor):
                self._should(path, value, f"be a multiple of {go_values.text(factor)}")
        if "minimum" in node:
            low = self._limit("minimum", value, node, path)
            or_equal = "" if "exclusiveMinimum" in node else "or equal to "
            if value < low or (value == low and not or_equal):
                self._should(path, value, f"be greater than {or_equal}{go_values.text(low)}")
        if "maximum" in node:
            high = self._limit("maximum", value, node, path)
            or_equal = "" if "exclusiveMaximum" in node else "or equal to "
            if value > high or (value == high and not or_equal):
                self._should(path, value, f"be less than {or_equal}{go_values.text(high)}")

    def _limit(self, keyword: str, value: float, node: Node, path: str) -> float:
        """Return the limit with which upstream compares the value.

        Upstream holds it as a float, so the largest int64 is rounded up and no longer fits its format. No value is
        valid then. For an integer value it cuts off the limit's fraction, so that 1 is no multiple of 0.5.
        """
        limit = float(node[keyword])
        if self._minor >= formats.NUMBERS_SINCE_MINOR and not formats.is_in_range(limit, node):
            self._out_of_range(_LIMIT_LABELS[keyword], node, path)
            return limit
        return int(limit) if type(value) is int else limit

    def _out_of_range(self, label: str, node: Node, path: str) -> None:
        name = formats.recognized(node, self._minor)
        described = f"with format {name}" if name else "(default format)"
        self._whole(f"{label} value must be of type {node['type']} {described} in {path}")

    def _array(self, value: list[Any], node: Node, path: str, old: Any) -> None:
        if (items := keywords.single(node, "items")) is not None:
            has_keys = node.get(LIST_TYPE) == "map" and isinstance(old, list)
            former = {canonical(keywords.item_key(item, node)): item for item in old} if has_keys else {}
            for index, item in enumerate(value):
                self.check(
                    item,
                    items,
                    f"{path}[{index}]",
                    former.get(canonical(keywords.item_key(item, node)), ABSENT) if former else ABSENT,
                )
        self._size(len(value), node.get("minItems", 0), node.get("maxItems"), path, "items")

    def _size(self, size: int, least: int, most: int | None, path: str, unit: str) -> None:
        if size < least and _NAMES_MINIMUMS.is_in(self._minor):
            self.errors.append(field_errors.too_few(self._field(path), size, least))
        elif size < least:
            self._should(path, size, f"have at least {least} {unit}")
        if most is not None and size > most:
            self.errors.append(field_errors.too_many(self._field(path), size, most))

    def _object(self, value: dict[str, Any], node: Node, path: str, old: dict[str, Any]) -> None:
        self._size(len(value), node.get("minProperties", 0), node.get("maxProperties"), path, "properties")
        for name, item in value.items():
            if (below := keywords.member(node, name)) is not None:
                self.check(item, below, child(path, name), old.get(name, ABSENT))
            elif node.get("additionalProperties") is False:
                self.errors.append(
                    field_errors.invalid(self._field(path), name, f"{path}.{name} in body is a forbidden property")
                )
        self.errors += [
            field_errors.required(self._field(child(path, name)))
            for name in node.get("required", ())
            if name not in value
        ]
