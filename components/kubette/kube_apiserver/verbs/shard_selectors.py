"""Pure: parses the parameter `shardSelector`. It is loaded on demand, because it needs CEL's parser.

A selector has calls of one function, joined by `||`. Each call names a range of a field's hash.
"""

from collections.abc import Iterator

from kubette.api.cel import nodes, parser
from kubette.apimachinery import status
from kubette.kube_apiserver.verbs.shards import DIGITS, NAMESPACE, UID, Range, Shard, as_hex

_END = "0x10000000000000000"
# Upstream's errors have the number of an expression's kind.
_KINDS = {nodes.Call: 1, nodes.Name: 3, nodes.Literal: 5, nodes.Select: 7}
_GO_TYPES = {bool: "bool", int: "int64", float: "float64", bytes: "[]uint8"}


def parse(text: str) -> Shard:
    """Return the shard that a selector names. Raises BadRequest."""
    try:
        return _parse(text.strip())
    except ValueError as error:
        raise status.bad_request(f"invalid shard selector: {error}") from None


def _parse(text: str) -> Shard:
    if not text:
        raise ValueError("empty shard selector is not allowed; omit the parameter for unfiltered lists")
    try:
        ranges = tuple(_ranges(parser.parse(text)))
    except nodes.CompileError as error:
        raise ValueError(f"CEL parse error: {error.issues[0][1]}") from None
    field = ranges[0].field
    for other in ranges:
        if other.field != field:
            raise ValueError(f'all shard ranges must use the same field, got "{field}" and "{other.field}"')
    return Shard(field, ranges)


def _ranges(node: nodes.Node) -> Iterator[Range]:
    if not isinstance(node, nodes.Call):
        raise ValueError(f"unexpected expression kind {_kind(node)}; expected shardRange() call or || operator")
    if node.function == "_||_":
        for operand in node.args:
            yield from _ranges(operand)
    elif node.function == "shardRange":
        yield _range(node.args[1:] if node.is_member else node.args)
    else:
        raise ValueError(f'unsupported function "{node.function}"; only shardRange() and || are allowed')


def _range(arguments: list[nodes.Node]) -> Range:
    if len(arguments) != 3:
        raise ValueError(f"shardRange() requires exactly 3 arguments, got {len(arguments)}")
    field = _path(arguments[0])
    if field not in (UID, NAMESPACE):
        raise ValueError(f'unsupported field path "{field}"; supported: {UID}, {NAMESPACE}')
    start = _bound(arguments[1], "hexStart")
    end = _bound(arguments[2], "hexEnd")
    if start >= end:
        raise ValueError(f"shard range start {as_hex(start)} must be less than end {as_hex(end)}")
    return Range(field, start, end)


def _path(node: nodes.Node) -> str:
    if isinstance(node, nodes.Name):
        return node.name
    if isinstance(node, nodes.Select):
        return f"{_path(node.operand)}.{node.field}"
    wanted = f"expected field path (e.g. {UID})"
    raise ValueError(f"shardRange() first argument: {wanted}, got expression kind {_kind(node)}")


def _bound(node: nodes.Node, name: str) -> int:
    if not isinstance(node, nodes.Literal):
        raise ValueError(f"{name} must be a string literal (e.g. '0xff'), got expression kind {_kind(node)}")
    text = node.value
    if not isinstance(text, str):
        raise ValueError(f"{name} must be a string literal, got {_GO_TYPES.get(type(text), 'another type')}")
    digits = text.removeprefix("0x")
    if digits == text:
        raise ValueError(f"{name} must have '0x' prefix, got \"{text}\"")
    if not digits:
        raise ValueError(f"{name}: hex value is required after '0x'")
    if len(digits) > DIGITS + 1:
        raise ValueError(f'{name}: hex value too long ({len(digits)} chars, max 17): "{digits}"')
    if wrong := digits.lstrip("0123456789abcdef"):
        raise ValueError(f'{name}: invalid hex character "{wrong[0]}" in "{text}"')
    if len(digits) > DIGITS and text != _END:
        raise ValueError(f"{name}: 17-digit hex value must be '{_END}' (2^64), got \"{text}\"")
    value = int(digits, 16)
    if len(digits) < DIGITS:
        hint = f'(did you mean "{as_hex(value)}"?)'
        raise ValueError(f'{name} must be a 0x-prefixed 16-digit hex value, got "{text}" {hint}')
    return value


def _kind(node: nodes.Node) -> int:
    if isinstance(node, nodes.Aggregate):
        return {"list": 4, "map": 6}.get(node.type_name, 8)
    return _KINDS.get(type(node), 0)
