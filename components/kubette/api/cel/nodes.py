"""Pure: the tree of an expression, and errors that point into its text."""

from collections.abc import Iterable
from dataclasses import dataclass
from typing import Any

RESERVED = frozenset(
    {
        *("true", "false", "null", "in", "as", "break", "const", "continue", "else", "for", "function"),
        *("if", "import", "let", "loop", "package", "namespace", "return", "var", "void", "while"),
    }
)
NOWHERE = -1
# The parser gives this name to the receiver of optMap, which upstream computes twice instead.
OPTIONAL_TARGET = "@target"
_ISSUES_SHOWN_MAX = 100
_QUOTED_LINE_MAX = 16384


@dataclass(eq=False, slots=True)
class Node:
    """A node of a syntax tree. Trees are shared and never modified. `at` is the offset that an error points to."""

    at: int


@dataclass(eq=False, slots=True)
class Literal(Node):
    value: Any


@dataclass(eq=False, slots=True)
class Name(Node):
    name: str


@dataclass(eq=False, slots=True)
class Select(Node):
    """The selection of a field, as in `a.b`, `a.?b` and `has(a.b)`."""

    operand: Node
    field: str
    is_optional: bool = False
    is_test: bool = False


@dataclass(eq=False, slots=True)
class Call(Node):
    """A call of a function or an operator (`_+_`). The receiver of a member function is its first argument."""

    function: str
    args: list[Node]
    is_member: bool = False


@dataclass(eq=False, slots=True)
class Entry:
    """An entry of a list (without a key), of a map, or of an object (whose key is the field's name as a literal)."""

    key: Node | None
    value: Node
    is_optional: bool


@dataclass(eq=False, slots=True)
class Aggregate(Node):
    """A literal with entries: `[…]` of the type "list", `{…}` of the type "map", or `Type{…}`."""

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
    """Lists the issues in an expression, each with its source line and a mark under its position."""

    def __init__(self, text: str, issues: Iterable[tuple[int, str]]) -> None:
        self.issues = found = sorted(issues, key=lambda issue: issue[0])
        shown = [_pointing(text, at, message) for at, message in found[:_ISSUES_SHOWN_MAX]]
        if len(found) > len(shown):
            shown.append(f"{len(found) - len(shown)} more errors were truncated")
        super().__init__("\n".join(shown))


def _pointing(text: str, at: int, message: str) -> str:
    if at == NOWHERE:
        return f"ERROR: <input>:-1:0: {message}"
    if not text:
        return f"ERROR: <input>:1:0: {message}"
    start = text.rfind("\n", 0, at) + 1
    number = text.count("\n", 0, at) + 1
    column = at - start
    line = text[start:].partition("\n")[0].replace("\t", " ")
    said = f"ERROR: <input>:{number}:{column + 1}: {message}"
    if len(line) > _QUOTED_LINE_MAX:
        return said
    dots = "".join("." if letter.isascii() else "．" for letter in line[:column])
    return f"{said}\n | {line}\n | {dots}{'^' if line[column : column + 1].isascii() else '＾'}"


def qualified_name(node: Node) -> str:
    """Return a dotted name such as `a.b.c`, or an empty string if the node is anything else."""
    if isinstance(node, Name):
        return node.name
    if (
        isinstance(node, Select)
        and not node.is_test
        and not node.is_optional
        and (prefix := qualified_name(node.operand))
    ):
        return f"{prefix}.{node.field}"
    return ""
