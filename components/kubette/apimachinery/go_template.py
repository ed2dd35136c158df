r"""Pure: Go's text/template as far as `-o go-template` needs it: fields, variables, pipelines, if, range, with, and the
functions for data.

`{{range .items}}{{.metadata.name}}{{"\n"}}{{end}}`. There are no named templates (`define`, `block`) and no assignment
to an existing variable.
"""

import base64
import contextlib
import itertools
import json
import operator
import re
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any


class GoTemplateError(ValueError):
    """The template is invalid, or cannot be rendered with this document."""


@dataclass(frozen=True, slots=True)
class Here:
    """The scope in which part of a template is rendered: `.` and the variables, including `$`."""

    dot: Any
    names: dict[str, Any]
    needs_keys: bool = False

    def inside(self, dot: object, **names: object) -> "Here":
        return Here(dot, self.names | names, self.needs_keys)


Value = Callable[[Here], Any]
Text = Callable[[Here], str]
Functions = Mapping[str, Callable[..., Any]]

_ACTION = re.compile(
    r"(?P<trim>\s*\{\{-\s|\{\{)(?P<inside>(?:\"(?:\\.|[^\"\\])*\"|`[^`]*`|[^\"`])*?)(?P<end>\s-\}\}\s*|\}\})", re.S
)
_TOKEN = re.compile(
    r"""\s*(?:(?P<text>"(?:\\.|[^"\\])*"|`[^`]*`)|(?P<number>-?\d+(?:\.\d+)?)|(?P<sign>:=|[()|,])|(?P<word>[$\w.]+))"""
)
_DECLARED = re.compile(r"(?:(\$\w+)\s*,\s*)?(\$\w+)\s*:=\s*(.*)", re.S)


def render(template: str, document: object) -> str:
    """Render a template with the document. Raises GoTemplateError."""
    return parse(template, FUNCTIONS)(document)


def parse(template: str, functions: Functions, needs_keys: bool = False) -> Callable[[Any], str]:
    """Return a function that fills the template with a document. Both raise GoTemplateError.

    `needs_keys` is Go's option missingkey=error.
    """
    with _limited_depth():
        body = _Body(template, functions).whole()

    def fill(document: object) -> str:
        with _limited_depth():
            return body(Here(document, {"$": document}, needs_keys))

    return fill


@contextlib.contextmanager
def _limited_depth() -> Iterator[None]:
    try:
        yield
    except RecursionError:
        raise GoTemplateError("max expression depth exceeded") from None


class _Body:
    """Reads a template part by part."""

    def __init__(self, template: str, functions: Functions) -> None:
        self._parts = _split(template)
        self._functions = functions

    def whole(self) -> Text:
        body, closed_by = self._until_end()
        if closed_by:
            raise GoTemplateError(f"unexpected {{{{{closed_by}}}}}")
        return body

    def _until_end(self) -> tuple[Text, str]:
        """Parse a body. Return it with its closing `end` or `else …`, which is empty at the end of the template."""
        found: list[Text] = []
        for inside, is_text in self._parts:
            keyword = "" if is_text else inside.partition(" ")[0]
            if keyword in ("end", "else"):
                return _joined(found), inside
            found.append(_constant(inside) if is_text else self._action(keyword, inside))
        return _joined(found), ""

    def _action(self, keyword: str, inside: str) -> Text:
        rest = inside[len(keyword) :].strip()
        match keyword:
            case "if" | "with":
                return self._choice(rest, enters=keyword == "with")
            case "range":
                return self._loop(rest)
            case "define" | "template" | "block" | "break" | "continue":
                raise GoTemplateError(f'"{keyword}" is not supported')
        if inside.startswith("/*"):
            return _constant("")
        declared = _DECLARED.fullmatch(inside)
        value = _pipeline(declared[3] if declared else inside, self._functions)
        return _declaration(declared[2], value) if declared else _output(value)

    def _branches(self) -> tuple[Text, Text]:
        """Parse up to `end`, and return the main branch and the `else` branch."""
        body, closed_by = self._until_end()
        if not closed_by:
            raise GoTemplateError("unexpected EOF")
        if closed_by == "end":
            return body, _constant("")
        if closed_by != "else":  # `else if …` ends with the same `end`
            return body, self._action(*_keyword(closed_by.removeprefix("else").strip()))
        other, _ = self._until_end()
        return body, other

    def _choice(self, condition: str, enters: bool) -> Text:
        declared = _DECLARED.fullmatch(condition)
        value = _pipeline(declared[3] if declared else condition, self._functions)
        (body, other) = self._branches()

        def fill(here: Here) -> str:
            found = value(here)
            names = {declared[2]: found} if declared else {}
            return (
                body(here.inside(found if enters else here.dot, **names))
                if found
                else other(here.inside(here.dot, **names))
            )

        return fill

    def _loop(self, over: str) -> Text:
        declared = _DECLARED.fullmatch(over)
        value = _pipeline(declared[3] if declared else over, self._functions)
        (body, other) = self._branches()

        def fill(here: Here) -> str:
            found = value(here)
            pairs = (
                sorted(found.items())
                if isinstance(found, dict)
                else list(enumerate(found))
                if isinstance(found, list)
                else []
            )
            if not pairs:
                return other(here)
            variables = declared.groups()[:2] if declared else (None, None)
            filled = []
            for pair in pairs:
                own = {name: part for name, part in zip(variables, pair, strict=True) if name}
                filled.append(body(here.inside(pair[1], **own)))
            return "".join(filled)

        return fill


def _split(template: str) -> Iterator[tuple[str, bool]]:
    """Split a template into texts (True) and actions (False). `{{-` and `-}}` trim the adjacent whitespace."""
    end = 0
    for match in _ACTION.finditer(template):
        yield template[end : match.start()], True
        yield match["inside"].strip(), False
        end = match.end()
    if "{{" in template[end:]:
        raise GoTemplateError("unclosed action")
    yield template[end:], True


def _keyword(inside: str) -> tuple[str, str]:
    return inside.partition(" ")[0], inside


def _constant(text: str) -> Text:
    return lambda here: text


def _joined(parts: Sequence[Text]) -> Text:
    def fill(here: Here) -> str:
        own = here.inside(here.dot)  # Variables that are declared in this block are local to it.
        return "".join(part(own) for part in parts)

    return fill


def _output(value: Value) -> Text:
    return lambda here: _shown(value(here))


def _declaration(name: str, value: Value) -> Text:
    def fill(here: Here) -> str:
        here.names[name] = value(here)
        return ""

    return fill


def _pipeline(text: str, functions: Functions) -> Value:
    """Parse commands joined by `|`. Each gets the previous command's result as its last argument."""
    tokens = []
    end = 0
    while match := _TOKEN.match(text, end):
        tokens.append((str(match.lastgroup), match[str(match.lastgroup)]))
        end = match.end()
    if text[end:].strip() or not tokens:
        raise GoTemplateError(
            f"unexpected {text[end:].strip()!r} in command" if tokens else "missing value for command"
        )
    value, rest = _commands(tokens, functions)
    if rest:
        raise GoTemplateError(f'unexpected "{rest[0][1]}" in command')
    return value


Tokens = list[tuple[str, str]]


def _commands(tokens: Tokens, functions: Functions) -> tuple[Value, Tokens]:
    """Parse a pipeline up to its closing parenthesis."""
    value: Value | None = None
    while True:
        operands: list[Value] = [] if value is None else [value]
        function = ""
        first = True
        while tokens and tokens[0][1] not in ("|", ")"):
            kind, word = tokens.pop(0)
            if first and kind == "word" and word in functions:
                function = word
            elif kind == "sign" and word == "(":
                inner, tokens = _commands(tokens, functions)
                if not tokens:
                    raise GoTemplateError("unclosed left paren")
                tokens.pop(0)
                path = tokens.pop(0)[1] if tokens and tokens[0][1].startswith(".") else ""
                operands.insert(len(operands) - (value is not None), _member(inner, path))
            else:
                operands.insert(len(operands) - (value is not None), _operand(kind, word))
            first = False
        value = _call(function, operands, functions)
        if not tokens or tokens[0][1] == ")":
            return value, tokens
        tokens.pop(0)


def _call(function: str, operands: Sequence[Value], functions: Functions) -> Value:
    if not function:
        if len(operands) != 1:
            raise GoTemplateError("can't give argument to non-function" if operands else "missing value for command")
        return operands[0]

    def call(here: Here) -> Any:
        try:
            return functions[function](*(operand(here) for operand in operands))
        except (TypeError, ValueError, LookupError) as error:
            raise GoTemplateError(f"error calling {function}: {error}") from None

    return call


def _operand(kind: str, word: str) -> Value:
    if kind == "text":
        try:
            text = word[1:-1] if word[0] == "`" else json.loads(word)
        except ValueError:
            raise GoTemplateError("invalid syntax") from None
        return lambda here: text
    if kind == "number":
        if len(word) > 100:
            raise GoTemplateError(f'integer overflow: "{word}"')
        number = float(word) if "." in word else int(word)
        return lambda here: number
    if word in ("true", "false", "nil"):
        constant = {"true": True, "false": False, "nil": None}[word]
        return lambda here: constant
    name, _, path = word.partition(".")
    if name.startswith("$"):

        def variable(here: Here) -> Any:
            if name not in here.names:
                raise GoTemplateError(f'undefined variable "{name}"')
            return here.names[name]

        return _member(variable, path)
    if name:
        raise GoTemplateError(f'function "{name}" not defined')
    return _member(lambda here: here.dot, path)


def _member(value: Value, path: str) -> Value:
    names = [name for name in path.split(".") if name]

    def look_up(here: Here) -> Any:
        found = value(here)
        for name in names:
            if found is not None and not isinstance(found, dict):
                raise GoTemplateError(f"can't evaluate field {name}")
            if here.needs_keys and name not in (found or {}):
                raise GoTemplateError(f'map has no entry for key "{name}"')
            found = (found or {}).get(name)
        return found

    return look_up


def _shown(value: object) -> str:
    """Format a value as Go's fmt does with %v."""
    match value:
        case None:
            return "<no value>"
        case bool():
            return str(value).lower()
        case dict():
            return f"map[{' '.join(f'{name}:{_shown(value[name])}' for name in sorted(value))}]"
        case list():
            return f"[{' '.join(map(_shown, value))}]"
    return str(value)


def _printf(form: str, *values: Any) -> str:
    left = list(values)

    def put(match: re.Match[str]) -> str:
        if match[2] == "%":
            return "%"
        value = left.pop(0)
        if match[2] in "dxX":
            return str(f"%{match[1]}{match[2]}" % value)
        return f"%{match[1]}s" % (json.dumps(value, ensure_ascii=False) if match[2] == "q" else _shown(value))

    return re.sub(r"%([-\d.]*)([svqdxX%])", put, form)


def _print(*values: object) -> str:
    """Join the operands, with a space between any two of which neither is a string."""
    spaces = (
        " " if not isinstance(one, str) and not isinstance(other, str) else ""
        for one, other in itertools.pairwise(values)
    )
    return "".join(itertools.chain.from_iterable(zip(map(_shown, values), (*spaces, ""), strict=True)))


def _index(value: Any, *keys: Any) -> Any:
    for key in keys:
        value = value.get(key) if isinstance(value, dict) else value[key]
    return value


def _slice(value: Any, *ends: Any) -> Any:
    return value[slice(*(int(end) for end in (*ends, len(value))[:2]))]


def _exists(value: object, *keys: object) -> bool:
    """Implement `exists`, a function that kubectl adds to Go's templates."""
    try:
        return _index(value, *keys) is not None
    except (TypeError, LookupError):
        return False


FUNCTIONS: Functions = {
    "and": lambda *values: next((value for value in values if not value), values[-1]),
    "or": lambda *values: next((value for value in values if value), values[-1]),
    "not": operator.not_,
    "eq": lambda value, *others: value in others,
    "ne": operator.ne,
    "lt": operator.lt,
    "le": operator.le,
    "gt": operator.gt,
    "ge": operator.ge,
    "len": len,
    "index": _index,
    "slice": _slice,
    "print": _print,
    "println": lambda *values: " ".join(map(_shown, values)) + "\n",
    "printf": _printf,
    "exists": _exists,
    "base64decode": lambda text: base64.b64decode(text).decode(),
}
