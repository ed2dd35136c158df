"""Pure: from the text of an expression to its tree, and errors that point into the text.

The parser is cel-expr-python's, made from the grammar that upstream's is made from: a syntax error has the same words.
It hands its tree over as a message, cel.expr.ParsedExpr, whose field numbers are read here.
"""

import math
import re
import struct
from collections import defaultdict
from collections.abc import Iterable
from dataclasses import dataclass
from functools import cache
from typing import Any

from cel_expr_python import cel
from cel_expr_python.ext import ext_optional

from kubette.api.cel.values import Uint
from kubette.apimachinery import protobuf

RESERVED = frozenset(
    {
        *("true", "false", "null", "in", "as", "break", "const", "continue", "else", "for", "function"),
        *("if", "import", "let", "loop", "package", "namespace", "return", "var", "void", "while"),
    }
)
NOWHERE = -1
OPTIONAL_TARGET = "@target"  # the parser gives this name to the receiver of optMap, which upstream computes twice instead
_CODE_POINTS_MAX = 100_000
_ISSUES_SHOWN_MAX = 100
_QUOTED_LINE_MAX = 16384


@dataclass(eq=False, slots=True)
class Node:
    """Trees are shared, and never changed. `at` is the offset in the text that an error points to."""

    at: int


@dataclass(eq=False, slots=True)
class Literal(Node):
    value: Any


@dataclass(eq=False, slots=True)
class Name(Node):
    name: str


@dataclass(eq=False, slots=True)
class Select(Node):
    """`a.b`, `a.?b`, `has(a.b)`."""

    operand: Node
    field: str
    is_optional: bool = False
    is_test: bool = False


@dataclass(eq=False, slots=True)
class Call(Node):
    """Operators too (`_+_`). The receiver of a member function is its first argument."""

    function: str
    args: list[Node]
    is_member: bool = False


@dataclass(eq=False, slots=True)
class Entry:
    """Of a list (no key), a map, or an object (the field's name as a literal)."""

    key: Node | None
    value: Node
    is_optional: bool


@dataclass(eq=False, slots=True)
class Aggregate(Node):
    """`[…]` of the type "list", `{…}` of the type "map", or `Type{…}`."""

    type_name: str
    entries: list[Entry]
    is_object: bool = False


@dataclass(eq=False, slots=True)
class Loop(Node):
    """A comprehension, named by the macro that it was written with."""

    macro: str
    over: Node
    variables: list[str]
    condition: Node | None
    body: Node


@dataclass(eq=False, slots=True)
class Bind(Node):
    name: str
    value: Node
    body: Node


class CompileError(Exception):
    """What is wrong with an expression, each issue with its line and a mark under the place."""

    def __init__(self, text: str, issues: Iterable[tuple[int, str]]) -> None:
        self.issues = found = sorted(issues, key=lambda issue: issue[0])
        shown = [_pointing(text, at, message) for at, message in found[:_ISSUES_SHOWN_MAX]]
        if len(found) > len(shown):
            shown.append(f"{len(found) - len(shown)} more errors were truncated")
        super().__init__("\n".join(shown))


class TooDeep(Exception):
    """For the library, which stops at 32 levels and cannot be told otherwise: `deep_syntax` goes on."""


def _pointing(text: str, at: int, message: str) -> str:
    if at == NOWHERE:
        return f"ERROR: <input>:-1:0: {message}"
    if not text:
        return f"ERROR: <input>:1:0: {message}"
    start = text.rfind("\n", 0, at) + 1
    number, column = text.count("\n", 0, at) + 1, at - start
    line = text[start:].partition("\n")[0].replace("\t", " ")
    said = f"ERROR: <input>:{number}:{column + 1}: {message}"
    if len(line) > _QUOTED_LINE_MAX:
        return said
    dots = "".join("." if letter.isascii() else "．" for letter in line[:column])
    return f"{said}\n | {line}\n | {dots}{'^' if line[column : column + 1].isascii() else '＾'}"


def qualified_name(node: Node) -> str:
    """`a.b.c`, or nothing if it is more than names and dots."""
    if isinstance(node, Name):
        return node.name
    if isinstance(node, Select) and not node.is_test and not node.is_optional and (prefix := qualified_name(node.operand)):
        return f"{prefix}.{node.field}"
    return ""


@cache
def _parser() -> cel.Env:
    without_macros = cel.NewEnvConfigFromYaml("stdlib: {disable_macros: true}")
    return cel.NewEnv(config=without_macros, extensions=[ext_optional.ExtOptional()], options=cel.Options(enable_pratt_parser=False))


def parse(text: str) -> Node:
    """Macros are still calls, but for optMap and optFlatMap. Raises CompileError or TooDeep."""
    if len(text) > _CODE_POINTS_MAX:
        raise CompileError(text, [(NOWHERE, f"expression code point size exceeds limit: size: {len(text)}, limit {_CODE_POINTS_MAX}")])
    try:
        packed = _parser().compile(text, disable_check=True).serialize()
    except RuntimeError as error:
        if re.search(r"^[A-Z_]+: (Expression recursion limit exceeded|ERROR: \S+ Exceeded max recursion depth)", str(error)):
            raise TooDeep from None
        raise CompileError(text, _issues_of(text, str(error))) from None
    parsed = _Message(packed).message(2)
    offsets = {entry.number(1): entry.number(2) for entry in parsed.message(3).messages(4)}
    return _TreeReader(text, offsets).node(parsed.message(2))


def _issues_of(text: str, said: str) -> list[tuple[int, str]]:
    said = re.sub(r"^[A-Z_]+: | \[[A-Z_]+\]$", "", said)
    starts = [0, *(line_break.end() for line_break in re.finditer("\n", text))]
    found = re.findall(r"^ERROR: <input>:(\d+):(\d+): (.*?)(?=\n \| |\nERROR: |\Z)", said, re.MULTILINE | re.DOTALL)
    issues = [(starts[int(line) - 1] + int(column) - 1, message) for line, column, message in found if int(line) <= len(starts)]
    return issues or [(NOWHERE, said)]


class _Message:
    def __init__(self, packed: bytes) -> None:
        self.fields: dict[int, list[Any]] = defaultdict(list)
        for number, value in protobuf.fields_of(packed):
            self.fields[number].append(value)

    def number(self, field: int) -> int:
        return int(self.fields.get(field, [0])[0])

    def raw(self, field: int) -> bytes:
        return b"".join(self.fields.get(field, ()))

    def text(self, field: int) -> str:
        return self.raw(field).decode()

    def message(self, field: int) -> "_Message":
        return _Message(self.raw(field))

    def messages(self, field: int) -> list["_Message"]:
        return [_Message(packed) for packed in self.fields.get(field, ())]

    def numbers(self, field: int) -> set[int]:
        packed, at, found = self.raw(field), 0, set()
        while at < len(packed):
            number, at = protobuf.varint(packed, at)
            found.add(number)
        return found


_CONSTANT, _IDENT, _SELECT, _CALL, _LIST, _STRUCT = range(3, 9)


@dataclass(slots=True)
class _TreeReader:
    text: str
    offsets: dict[int, int]

    def node(self, expression: _Message) -> Node:
        at, kind = self.offsets.get(expression.number(2), 0), max(expression.fields)
        inner = expression.message(kind)
        if kind == _CONSTANT:
            if (value := _constant(inner)) in (math.inf, -math.inf):
                raise CompileError(self.text, [(at, "invalid double literal")])
            return Literal(at, value)
        if kind == _IDENT:
            return Name(at, inner.text(1).lstrip("."))
        if kind == _SELECT:
            return self._select(at, self.node(inner.message(1)), inner.text(2), is_optional=False)
        if kind == _CALL:
            args = [self.node(one) for one in inner.messages(1) + inner.messages(3)]
            if inner.text(2) == "_?._" and isinstance(args[1], Literal):
                return self._select(at, args[0], args[1].value, is_optional=True)
            return Call(at, inner.text(2).lstrip("."), args, 1 in inner.fields)
        if kind == _LIST:
            optional = inner.numbers(2)
            return Aggregate(at, "list", [Entry(None, self.node(one), index in optional) for index, one in enumerate(inner.messages(1))])
        if kind == _STRUCT:
            name = inner.text(1).lstrip(".")
            return Aggregate(self.text.find("{", at), name or "map", [self._entry(one) for one in inner.messages(2)], bool(name))
        return Bind(at, inner.text(3), self.node(inner.message(4)), self.node(inner.message(7)))

    def _select(self, at: int, operand: Node, field: str, is_optional: bool) -> Select:
        if self.text.startswith((".`", ".?`"), at):
            raise CompileError(self.text, [(self.text.index("`", at), "unsupported syntax: '`'")])
        return Select(at, operand, field, is_optional)

    def _entry(self, entry: _Message) -> Entry:
        key = self.node(entry.message(3)) if 3 in entry.fields else Literal(self.offsets.get(entry.number(1), 0), entry.text(2))
        return Entry(key, self.node(entry.message(4)), bool(entry.number(5)))


def _constant(constant: _Message) -> Any:
    match max(constant.fields):
        case 2:
            return bool(constant.number(2))
        case 3:
            return (constant.number(3) + 2**63) % 2**64 - 2**63
        case 4:
            return Uint(constant.number(4))
        case 5:
            return struct.unpack("<d", constant.raw(5))[0]
        case 6:
            return constant.text(6)
        case 7:
            return constant.raw(7)
    return None
