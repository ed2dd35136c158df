"""Pure: the tree of an expression of any depth that upstream takes.

The library's parser gives up at 32 levels, cel-go's at 250. What is too deep for it is read here, by recursive descent, into the same tree; literals are
still the library's to read. Upstream has two limits, and so has this: how often a rule of the grammar may be entered within itself, and
how long a chain of operators, fields and methods may be.
"""

import contextlib
import re
import sys
from collections import Counter
from collections.abc import Callable, Iterator
from functools import lru_cache
from typing import NamedTuple, TypeVar

from kubette.api.cel import syntax
from kubette.api.cel.syntax import NOWHERE, OPTIONAL_TARGET, RESERVED, Aggregate, Bind, Call, CompileError, Entry, Literal, Name, Node, Select

T = TypeVar("T")

DEPTH_MAX = 250
_HEIGHT_MAX = 3 * DEPTH_MAX  # of the tree, in which `!`, `&&`, lists and functions are levels too
_FRAMES = 10 * _HEIGHT_MAX  # every later walk along the tree is recursive
_TOO_LONG = "max recursion depth exceeded"
_RELATIONS = ("<", "<=", ">=", ">", "==", "!=", "in")
_ARITHMETIC = (("+", "-"), ("*", "/", "%"))  # what binds least comes first
_TOKEN = re.compile(
    r"""(?P<blank>[ \t\r\n\f]+|//[^\n]*)
    |(?P<number>0x[0-9a-fA-F]+[uU]?|[0-9]*\.[0-9]+(?:[eE][+-]?[0-9]+)?|[0-9]+(?:[eE][+-]?[0-9]+|[uU])?)
    |(?P<literal>[bB]?[rR](?:"{3}.*?"{3}|'{3}.*?'{3}|"[^"\r\n]*"|'[^'\r\n]*')
        |[bB]?(?:"{3}(?:\\.|[^\\])*?"{3}|'{3}(?:\\.|[^\\])*?'{3}|"(?:\\.|[^\\"\r\n])*"|'(?:\\.|[^\\'\r\n])*')
        |(?:true|false|null)\b)
    |(?P<sign>in\b|[<>=!]=|&&|\|\||[-+*/%<>!?:.,()\[\]{}])
    |(?P<name>[_a-zA-Z]\w*)
    |(?P<other>.)""",
    re.VERBOSE | re.DOTALL | re.ASCII,
)


class _Token(NamedTuple):
    kind: str
    text: str
    at: int


@lru_cache(maxsize=2048)
def parse(text: str) -> Node:
    """As `syntax.parse`. Raises CompileError."""
    try:
        return syntax.parse(text)
    except syntax.TooDeep:
        sys.setrecursionlimit(max(sys.getrecursionlimit(), _FRAMES))
        return descend(text)


def descend(text: str) -> Node:
    """Raises CompileError, with the first fault only."""
    return _Parser(text).whole()


class _Parser:
    def __init__(self, text: str) -> None:
        self._text = text
        found = (_Token(str(one.lastgroup), one[0], one.start()) for one in _TOKEN.finditer(text) if one.lastgroup != "blank")
        self._tokens, self._next = [*found, _Token("end", "<EOF>", len(text))], 0
        self._entered: Counter[str] = Counter()
        self._sizes: dict[Node, tuple[int, int]] = {}  # the longest chain below a node, and its height

    def whole(self) -> Node:
        tree = self._expression()
        if self._token.kind != "end":
            raise self._mismatch("<EOF>")
        return tree

    @property
    def _token(self) -> _Token:
        return self._tokens[self._next]

    def _take(self, *signs: str) -> _Token | None:
        return self._advance() if self._token.kind == "sign" and self._token.text in signs else None

    def _advance(self) -> _Token:
        self._next += 1
        return self._tokens[self._next - 1]

    def _expect(self, sign: str) -> _Token:
        if found := self._take(sign):
            return found
        raise self._mismatch(f"'{sign}'")

    def _name(self) -> _Token:
        if self._token.kind != "name":
            raise self._mismatch("IDENTIFIER")
        return self._advance()

    def _refusal(self, at: int, message: str) -> CompileError:
        return CompileError(self._text, [(at, message)])

    def _mismatch(self, expected: str) -> CompileError:
        return self._refusal(self._token.at, f"Syntax error: mismatched input '{self._token.text}' expecting {expected}")

    @contextlib.contextmanager
    def _inside(self, rule: str) -> Iterator[None]:
        self._entered[rule] += 1
        if self._entered[rule] > DEPTH_MAX:
            raise self._refusal(NOWHERE, f"expression recursion limit exceeded: {DEPTH_MAX}")
        yield
        self._entered[rule] -= 1

    def _above(self, node: Node, *below: Node, is_link: bool = False) -> Node:
        sizes = [self._sizes.get(one, (0, 0)) for one in below] or [(0, 0)]
        chain, height = self._sizes[node] = max(size[0] for size in sizes) + is_link, max(size[1] for size in sizes) + 1
        if chain > DEPTH_MAX or height > _HEIGHT_MAX:
            raise self._refusal(NOWHERE, _TOO_LONG)
        return node

    def _call(self, at: int, function: str, *args: Node, is_link: bool = False, is_member: bool = False) -> Node:
        return self._above(Call(at, function, list(args), is_member), *args, is_link=is_link)

    def _expression(self) -> Node:
        with self._inside("expression"):
            condition = self._disjunction()
            if not (mark := self._take("?")):
                return condition
            then = self._disjunction()
            self._expect(":")
            return self._call(mark.at, "_?_:_", condition, then, self._expression(), is_link=True)

    def _disjunction(self) -> Node:
        return self._junction("||", lambda: self._junction("&&", self._relation))

    def _junction(self, sign: str, operand: Callable[[], Node]) -> Node:
        """A balanced tree, which is why these chains may have any length."""
        terms, places = [operand()], []
        while found := self._take(sign):
            places.append(found.at)
            terms.append(operand())

        def joined(low: int, high: int) -> Node:
            middle = (low + high) // 2
            return terms[low] if low == high else self._call(places[middle], f"_{sign}_", joined(low, middle), joined(middle + 1, high))

        return joined(0, len(places))

    def _relation(self) -> Node:
        with self._inside("relation"):
            left = self._arithmetic(0)
            while sign := self._take(*_RELATIONS):
                with self._inside("relation"):
                    right = self._arithmetic(0)
                left = self._call(sign.at, "@in" if sign.text == "in" else f"_{sign.text}_", left, right, is_link=True)
            return left

    def _arithmetic(self, least: int) -> Node:
        """Takes the operators from this row of the table on."""
        with self._inside("arithmetic"):
            left = self._unary()
            while sign := self._take(*(one for row in _ARITHMETIC[least:] for one in row)):
                right = self._arithmetic(1 if sign.text in _ARITHMETIC[0] else 2)
                left = self._call(sign.at, f"_{sign.text}_", left, right, is_link=True)
            return left

    def _unary(self) -> Node:
        if self._is_negative_number() or not (first := self._take("!", "-")):
            return self._member()
        is_odd = True
        while self._take(first.text):
            is_odd = not is_odd
        operand = self._member()
        return self._call(first.at, f"{first.text}_", operand) if is_odd else operand

    def _is_negative_number(self) -> bool:
        if self._token.text != "-":
            return False
        after = self._tokens[self._next + 1]
        return after.kind == "number" and after.text[-1] not in "uU"

    def _member(self) -> Node:
        node = self._primary()
        while sign := self._take(".", "["):
            is_optional = self._take("?") is not None
            if sign.text == "[":
                node = self._call(sign.at, "_[?_]" if is_optional else "_[_]", node, self._expression(), is_link=True)
                self._expect("]")
                continue
            name = self._name().text
            if not is_optional and (bracket := self._take("(")):
                node = self._method(bracket.at, name, node, self._listed(self._expression, ")"))
            else:
                node = self._above(Select(sign.at, node, name, is_optional), node, is_link=True)
        return node

    def _method(self, at: int, name: str, receiver: Node, args: list[Node]) -> Node:
        if name not in ("optMap", "optFlatMap") or len(args) != 2:
            return self._call(at, name, receiver, *args, is_link=True, is_member=True)
        variable, body = args
        if not isinstance(variable, Name):
            raise self._refusal(variable.at, f"{name}() variable name must be a simple identifier")
        held = receiver.name if isinstance(receiver, Name) else OPTIONAL_TARGET
        has_value, value = (Call(at, method, [Name(receiver.at if held != OPTIONAL_TARGET else at, held)], True) for method in ("hasValue", "value"))
        mapped = self._above(Bind(at, variable.name, value, body), body)
        mapped = self._call(at, "optional.of", mapped) if name == "optMap" else mapped
        choice = self._call(at, "_?_:_", has_value, mapped, Call(at, "optional.none", []), is_link=held != OPTIONAL_TARGET)
        return self._above(Bind(at, held, receiver, choice), receiver, choice, is_link=True) if held == OPTIONAL_TARGET else choice

    def _primary(self) -> Node:
        first = self._token
        if self._is_negative_number():
            self._advance()
            return self._literal(first.at, "-" + self._advance().text)
        if first.kind in ("number", "literal"):
            return self._literal(first.at, self._advance().text)
        if self._take("("):
            inner = self._expression()
            self._expect(")")
            return inner
        if self._take("["):
            return self._aggregate(first.at, "list", "]", lambda: None)
        if self._take("{"):
            return self._aggregate(first.at, "map", "}", self._key)
        self._take(".")
        return self._named()

    def _named(self) -> Node:
        """A variable, a function's call, or an object of a type whose name may have dots."""
        first, end = self._name(), self._next
        while self._tokens[end].text == "." and self._tokens[end + 1].kind == "name":
            end += 2
        if self._tokens[end].text == "{":
            type_name = "".join(one.text for one in self._tokens[self._next - 1 : end])
            self._next = end + 1
            return self._aggregate(self._tokens[end].at, type_name, "}", self._field, is_object=True)
        if first.text in RESERVED:
            raise self._refusal(first.at, f"reserved identifier: {first.text}")
        if bracket := self._take("("):
            return self._call(bracket.at, first.text, *self._listed(self._expression, ")"))
        return Name(first.at, first.text)

    def _literal(self, at: int, text: str) -> Node:
        try:
            found = syntax.parse(text)
        except CompileError as error:
            raise self._refusal(at, error.issues[0][1]) from None
        assert isinstance(found, Literal), text
        return Literal(at, found.value)

    def _key(self) -> Node:
        key = self._expression()
        self._expect(":")
        return key

    def _field(self) -> Node:
        name = self._name().text
        return Literal(self._expect(":").at, name)

    def _aggregate(self, at: int, type_name: str, closing: str, key: Callable[[], Node | None], is_object: bool = False) -> Node:
        def entry() -> Entry:
            is_optional = self._take("?") is not None
            return Entry(key(), self._expression(), is_optional)

        entries = self._listed(entry, closing)
        return self._above(Aggregate(at, type_name, entries, is_object), *(part for one in entries for part in (one.key, one.value) if part))

    def _listed(self, item: Callable[[], T], closing: str) -> list[T]:
        """Up to and with the closing bracket. Only arguments may not end in a comma."""
        found: list[T] = []
        if self._take(closing):
            return found
        found.append(item())
        while self._take(","):
            if closing != ")" and self._take(closing):
                return found
            found.append(item())
        self._expect(closing)
        return found
