"""Pure: from the text of an expression to its tree, with cel-go's limits and syntax errors.

The parser descends recursively, with one method for each rule of the grammar. Each method is told which kinds of token
may follow it, because recovery from an error depends on that (see `cursor`). Upstream has two limits, and so has this:
how often a rule may be entered within itself, and how long a chain of operators, fields and methods may be.
"""

import contextlib
import sys
from collections import Counter
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from functools import cache, lru_cache

from kubette.api.cel import tokens
from kubette.api.cel.cursor import RULE_END, Cursor, GaveUp, Kinds
from kubette.api.cel.nodes import (
    NOWHERE,
    OPTIONAL_TARGET,
    RESERVED,
    Aggregate,
    Bind,
    Call,
    CompileError,
    Entry,
    Literal,
    Name,
    Node,
    Select,
)
from kubette.api.cel.tokens import EOF, ESCAPED_IDENTIFIER, IDENTIFIER, Token

DEPTH_MAX = 250
_CODE_POINTS_MAX = 100_000
_HEIGHT_MAX = 3 * DEPTH_MAX  # In the tree's height, `!`, `&&`, lists and functions count as levels too.
_SHALLOW = 24  # Python's own recursion limit is enough for this many levels.
_FRAMES = 10 * _HEIGHT_MAX  # Every later walk along the tree is recursive too.


@cache
def _signs(listed: str) -> Kinds:
    return frozenset(f"'{sign}'" for sign in listed.split())


_END = frozenset({RULE_END})
_RELATIONS = _signs("< <= >= > == != in")
_PRODUCTS = _signs("* / %")
_ARITHMETIC = _PRODUCTS | _signs("+ -")
_SIGNED_NUMBERS = frozenset({"NUM_FLOAT", "NUM_INT"})
_LITERAL_START = _signs("- true false null") | _SIGNED_NUMBERS | {"NUM_UINT", "STRING", "BYTES"}
_PRIMARY_START = _LITERAL_START | _signs("[ { ( .") | {IDENTIFIER}
_EXPRESSION_START = _PRIMARY_START | _signs("!")
_ELEMENT_START = _EXPRESSION_START | _signs("?")
_FIELD_NAMES = frozenset({IDENTIFIER, ESCAPED_IDENTIFIER})
_FIELD_START = _FIELD_NAMES | _signs("?")
_AFTER_MEMBER = _signs(". [") | _END
_AFTER_ITEM = _signs(",") | _END
_COLON = _signs(":")
_CLOSING_PARENTHESIS = _signs(")")
_BROKEN = Name(NOWHERE, "")  # Stands in for a part with a syntax error. Such a tree is never returned.


@lru_cache(maxsize=2048)
def parse(text: str) -> Node:
    """Returns the tree, in which all macros but optMap and optFlatMap are still calls. Raises CompileError."""
    if len(text) > _CODE_POINTS_MAX:
        message = f"expression code point size exceeds limit: size: {len(text)}, limit {_CODE_POINTS_MAX}"
        raise CompileError(text, [(NOWHERE, message)])
    cursor = Cursor(text)
    parser = _Parser(cursor)
    try:
        tree = parser.whole()
    except GaveUp:
        raise CompileError(text, cursor.issues) from None
    if issues := cursor.issues + parser.issues:
        raise CompileError(text, issues)
    return tree


def _allow_deep_recursion() -> None:
    sys.setrecursionlimit(max(sys.getrecursionlimit(), _FRAMES))


@dataclass(frozen=True, slots=True)
class _Size:
    chain: int = 0  # the longest chain of operators, fields and methods below a node
    height: int = 0


class _Parser:
    def __init__(self, cursor: Cursor) -> None:
        self.issues: list[tuple[int, str]] = []  # what the grammar allows and the language does not
        self._cursor = cursor
        self._entered: Counter[str] = Counter()
        self._sizes: dict[Node, _Size] = {}

    def whole(self) -> Node:
        tree: Node = _BROKEN
        with self._cursor.rule(frozenset()):
            tree = self._expression(frozenset({EOF}))
            self._cursor.expect(EOF, frozenset({EOF}))
        return tree

    @contextlib.contextmanager
    def _nested(self, rule: str) -> Iterator[None]:
        self._entered[rule] += 1
        if self._entered[rule] > DEPTH_MAX:
            raise self._cursor.give_up(f"expression recursion limit exceeded: {DEPTH_MAX}")
        if self._entered[rule] == _SHALLOW:
            _allow_deep_recursion()
        yield
        self._entered[rule] -= 1

    def _above(self, node: Node, *below: Node, is_link: bool = False) -> Node:
        """Records the size of a new node, and returns the node."""
        sizes = [self._sizes.get(one, _Size()) for one in below]
        chain = max((size.chain for size in sizes), default=0) + is_link
        height = max((size.height for size in sizes), default=0) + 1
        if chain > DEPTH_MAX or height > _HEIGHT_MAX:
            raise self._cursor.give_up("max recursion depth exceeded")
        if height == _SHALLOW:
            _allow_deep_recursion()
        self._sizes[node] = _Size(chain, height)
        return node

    def _call(self, at: int, function: str, *args: Node, is_link: bool = False, is_member: bool = False) -> Node:
        return self._above(Call(at, function, list(args), is_member), *args, is_link=is_link)

    def _refuse(self, at: int, message: str) -> Node:
        self.issues.append((at, message))
        return _BROKEN

    def _expression(self, follow: Kinds) -> Node:
        with self._nested("expression"), self._cursor.rule(follow):
            condition = self._disjunction(_signs("?") | _END)
            if not (mark := self._cursor.take("'?'")):
                return condition
            then = self._disjunction(_COLON)
            self._cursor.expect("':'", _EXPRESSION_START)
            return self._call(mark.at, "_?_:_", condition, then, self._expression(_END), is_link=True)
        return _BROKEN

    def _disjunction(self, follow: Kinds) -> Node:
        return self._junction("||", self._conjunction, follow)

    def _conjunction(self, follow: Kinds) -> Node:
        return self._junction("&&", self._relation, follow)

    def _junction(self, sign: str, operand: Callable[[Kinds], Node], follow: Kinds) -> Node:
        """Returns a balanced tree, which is why these chains may have any length."""
        after_operand = _signs(sign) | _END
        places = []
        with self._cursor.rule(follow):
            terms = [operand(after_operand)]
            while found := self._cursor.take(f"'{sign}'"):
                places.append(found.at)
                terms.append(operand(after_operand))

        def joined(low: int, high: int) -> Node:
            if low == high:
                return terms[low]
            middle = (low + high) // 2
            return self._call(places[middle], f"_{sign}_", joined(low, middle), joined(middle + 1, high))

        return joined(0, len(places))

    def _relation(self, follow: Kinds) -> Node:
        with self._nested("relation"), self._cursor.rule(follow):
            left = self._arithmetic(_ARITHMETIC, _RELATIONS | _END)
            while sign := self._cursor.take(*_RELATIONS):
                with self._nested("relation"):
                    right = self._arithmetic(_ARITHMETIC, _RELATIONS | _END)
                function = "@in" if sign.text == "in" else f"_{sign.text}_"
                left = self._call(sign.at, function, left, right, is_link=True)
        return left

    def _arithmetic(self, operators: Kinds, follow: Kinds) -> Node:
        with self._nested("arithmetic"), self._cursor.rule(follow):
            left = self._unary(_ARITHMETIC | _END)
            while sign := self._cursor.take(*operators):
                tighter = frozenset() if sign.kind in _PRODUCTS else _PRODUCTS
                right = self._arithmetic(tighter, _ARITHMETIC | _END)
                left = self._call(sign.at, f"_{sign.text}_", left, right, is_link=True)
        return left

    def _unary(self, follow: Kinds) -> Node:
        cursor = self._cursor
        with cursor.rule(follow):
            cursor.choose(_EXPRESSION_START)
            first = cursor.token
            if first.kind not in _EXPRESSION_START:
                raise cursor.no_alternative("unary")
            is_negative_number = first.text == "-" and cursor.peek(1).kind in _SIGNED_NUMBERS
            if first.text not in ("!", "-") or is_negative_number:
                return self._member(_END)
            is_odd = False
            while cursor.token.kind == first.kind:
                if first.text == "-" and cursor.peek(1).kind not in _PRIMARY_START:
                    raise cursor.no_alternative("negation", ahead=1)
                cursor.take(first.kind)
                is_odd = not is_odd
                cursor.repeat(_PRIMARY_START | {first.kind})
            operand = self._member(_END)
            return self._call(first.at, f"{first.text}_", operand) if is_odd else operand
        return _BROKEN

    def _member(self, follow: Kinds) -> Node:
        with self._cursor.rule(follow):
            node = self._primary(_AFTER_MEMBER)
            while self._cursor.token.kind in _AFTER_MEMBER:
                node = self._index(node) if self._cursor.token.text == "[" else self._field_or_method(node)
            return node
        return _BROKEN

    def _index(self, operand: Node) -> Node:
        cursor = self._cursor
        bracket = cursor.expect("'['", _ELEMENT_START)
        cursor.choose(_ELEMENT_START)
        function = "_[?_]" if cursor.take("'?'") else "_[_]"
        index = self._expression(_signs("]"))
        cursor.expect("']'", _AFTER_MEMBER)
        return self._call(bracket.at, function, operand, index, is_link=True)

    def _field_or_method(self, operand: Node) -> Node:
        cursor = self._cursor
        if cursor.peek(1).kind not in _FIELD_START:
            raise cursor.no_alternative("member", ahead=1)
        dot = cursor.expect("'.'", _FIELD_START)
        if cursor.token.kind == IDENTIFIER and cursor.peek(1).text == "(":
            name = cursor.expect(IDENTIFIER, _signs("("))
            bracket = cursor.token
            return self._method(bracket.at, name.text, operand, self._arguments(_AFTER_MEMBER))
        is_optional = cursor.take("'?'") is not None
        field = self._field_name(_AFTER_MEMBER)
        return self._above(Select(dot.at, operand, field, is_optional), operand, is_link=True)

    def _field_name(self, follow: Kinds, refused_at: int | None = None) -> str:
        at = self._cursor.token.at if refused_at is None else refused_at
        with self._cursor.rule(follow):
            self._cursor.choose(_FIELD_NAMES)
            if not (name := self._cursor.take(*_FIELD_NAMES)):
                raise self._cursor.no_alternative("field name")
            if name.kind == ESCAPED_IDENTIFIER:
                self._refuse(at, "unsupported syntax: '`'")
            return name.text
        self._refuse(at, "unsupported ident kind")
        return ""

    def _arguments(self, then: Kinds) -> list[Node]:
        """Reads a list of arguments with its parentheses."""
        cursor = self._cursor
        args = []
        cursor.take("'('")
        cursor.choose(_EXPRESSION_START | _CLOSING_PARENTHESIS)
        if cursor.token.kind in _EXPRESSION_START:
            with cursor.rule(_CLOSING_PARENTHESIS):
                args.append(self._expression(_AFTER_ITEM))
                while cursor.take("','"):
                    args.append(self._expression(_AFTER_ITEM))
        cursor.expect("')'", then)
        return args

    def _method(self, at: int, name: str, receiver: Node, args: list[Node]) -> Node:
        if name not in ("optMap", "optFlatMap") or len(args) != 2:
            return self._call(at, name, receiver, *args, is_link=True, is_member=True)
        variable, body = args
        if not isinstance(variable, Name):
            return self._refuse(variable.at, f"{name}() variable name must be a simple identifier")
        held = receiver if isinstance(receiver, Name) else Name(at, OPTIONAL_TARGET)
        has_value = Call(at, "hasValue", [Name(held.at, held.name)], is_member=True)
        value = Call(at, "value", [Name(held.at, held.name)], is_member=True)
        mapped = self._above(Bind(at, variable.name, value, body), body)
        if name == "optMap":
            mapped = self._call(at, "optional.of", mapped)
        choice = self._call(at, "_?_:_", has_value, mapped, Call(at, "optional.none", []), is_link=held is receiver)
        if held is receiver:
            return choice
        return self._above(Bind(at, held.name, receiver, choice), receiver, choice, is_link=True)

    def _primary(self, follow: Kinds) -> Node:
        cursor = self._cursor
        with cursor.rule(follow):
            cursor.choose(_PRIMARY_START)
            first = cursor.token
            if first.kind in _LITERAL_START:
                return self._literal()
            if first.kind in (IDENTIFIER, "'.'"):
                return self._named()
            if cursor.take("'('"):
                inner = self._expression(_CLOSING_PARENTHESIS)
                cursor.expect("')'", _END)
                return inner
            if cursor.take("'['"):
                return self._aggregate(Aggregate(first.at, "list", []), "]", self._list_entry)
            if cursor.take("'{'"):
                return self._aggregate(Aggregate(first.at, "map", []), "}", self._map_entry)
            raise cursor.no_alternative("primary")
        return _BROKEN

    def _literal(self) -> Node:
        cursor = self._cursor
        first = cursor.token
        with cursor.rule(_END):
            if first.text == "-" and cursor.peek(1).kind not in _SIGNED_NUMBERS:
                raise cursor.no_alternative("literal", ahead=1)
            is_negative = cursor.take("'-'") is not None
            token = cursor.expect(cursor.token.kind, _END)
            try:
                return Literal(first.at, tokens.value_of(token, is_negative))
            except ValueError as error:
                return self._refuse(first.at, str(error))
        return _BROKEN

    def _named(self) -> Node:
        """Reads a variable, the call of a function, or an object of a type whose name may have dots."""
        cursor = self._cursor
        first = cursor.token
        if first.text == "." and cursor.peek(1).kind != IDENTIFIER:
            raise cursor.no_alternative("primary", ahead=1)
        cursor.take("'.'")
        name = cursor.expect(IDENTIFIER, _END)
        if self._is_type_name():
            return self._object(name)
        bracket = cursor.token
        node = self._call(bracket.at, name.text, *self._arguments(_END)) if bracket.text == "(" else None
        if name.text in RESERVED:
            return self._refuse(first.at, f"reserved identifier: {name.text}")
        return node or Name(name.at, name.text)

    def _is_type_name(self) -> bool:
        ahead = 0
        while self._cursor.peek(ahead).text == "." and self._cursor.peek(ahead + 1).kind == IDENTIFIER:
            ahead += 2
        return self._cursor.peek(ahead).text == "{"

    def _object(self, first: Token) -> Node:
        type_name = first.text
        while part := self._cursor.take("'.'", IDENTIFIER):
            type_name += part.text
        brace = self._cursor.expect("'{'", _FIELD_START)
        node = Aggregate(brace.at, type_name, [], is_object=True)
        fields_at = self._cursor.token.at
        return self._aggregate(node, "}", lambda: self._object_entry(fields_at))

    def _aggregate(self, node: Aggregate, closing: str, entry: Callable[[], Entry]) -> Node:
        """Reads the entries into `node`, up to and including the closing bracket."""
        cursor = self._cursor
        entry_start = _FIELD_START if node.is_object else _ELEMENT_START
        after_entries = _signs(f", {closing}")
        cursor.choose(entry_start | after_entries)
        if cursor.token.kind in entry_start:
            with cursor.rule(after_entries):
                node.entries.append(entry())
                while cursor.token.text == "," and cursor.peek(1).kind in entry_start:
                    cursor.take("','")
                    node.entries.append(entry())
        cursor.choose(after_entries)
        cursor.take("','")
        cursor.expect(f"'{closing}'", _END)
        keys = [one.key for one in node.entries if one.key]
        values = [one.value for one in node.entries]
        return self._above(node, *keys, *values)

    def _list_entry(self, follow: Kinds = _AFTER_ITEM) -> Entry:
        with self._cursor.rule(follow):
            self._cursor.choose(_ELEMENT_START)
            is_optional = self._cursor.take("'?'") is not None
            return Entry(None, self._expression(_END), is_optional)
        return Entry(None, _BROKEN, is_optional=False)

    def _map_entry(self) -> Entry:
        before_key = len(self.issues)
        key = self._list_entry(_COLON)
        self._colon(before_key)
        return Entry(key.value, self._expression(_AFTER_ITEM), key.is_optional)

    def _object_entry(self, fields_at: int) -> Entry:
        before_key = len(self.issues)
        with self._cursor.rule(_COLON):
            is_optional = self._cursor.take("'?'") is not None
            name = self._field_name(_END, refused_at=fields_at)
        colon = self._colon(before_key)
        return Entry(Literal(colon.at, name), self._expression(_AFTER_ITEM), is_optional)

    def _colon(self, before_key: int) -> Token:
        """Reads the colon after a key. Without one, upstream does not report what else is wrong with the key."""
        issues_of_key = self.issues[before_key:]
        del self.issues[before_key:]
        colon = self._cursor.expect("':'", _EXPRESSION_START)
        self.issues += issues_of_key
        return colon
