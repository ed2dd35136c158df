"""Pure: reads and writes YAML as Go programs do (sigs.k8s.io/yaml over go-yaml v2, a port of libyaml).

It refuses the same documents with the same messages, and scalars have the same meaning. `y` and `on` are true, and
`0o17` and `017` are 15. `=`, dates and `12:30` are strings. Every value can be expressed in JSON.

A program's configuration is the first document of its file, and later documents are for other readers. Empty documents
do not count.
"""

import contextlib
import functools
import itertools
import json
import math
import re
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any

from kubette.stdx import nesting, saved_text

_TAG = "tag:yaml.org,2002:"
_PLAIN = "plain"  # This marks scalars without quotes or a tag. Their type is resolved below.
_WORDS: dict[str, Any] = {
    **dict.fromkeys(("y", "Y", "yes", "Yes", "YES", "true", "True", "TRUE", "on", "On", "ON"), True),
    **dict.fromkeys(("n", "N", "no", "No", "NO", "false", "False", "FALSE", "off", "Off", "OFF"), False),
    **dict.fromkeys(("", "~", "null", "Null", "NULL"), None),
}
_INFINITE = {".nan": "NaN", ".inf": "+Inf", "+.inf": "+Inf", "-.inf": "-Inf"}
_NUMBER_STARTS = "+-.0123456789"
_INTEGER = re.compile(r"([-+]?)(?:0[xX]([0-9a-fA-F]+)|0[bB]([01]+)|0[oO]?([0-7]+)|(0|[1-9][0-9]*))")
_FLOAT = re.compile(r"[-+]?(\.[0-9]+|[0-9]+(\.[0-9]*)?)([eE][-+]?[0-9]+)?")
_ONLY_STRINGS = frozenset({str})
_DIGITS_MAX = 255  # beyond that not even a float holds it, and it is text
_EXPANSION_MAX = 400_000  # how many values the aliases of a file may add
# A value can be two bytes of text, but takes hundreds while it is parsed. So a limit on the text is not enough.
VALUES_MAX = 1_000_000
_DEPTH_MAX = 1000
_TOO_MANY = "yaml: the input has more than the limit of {:,} keys and values"
_JSON_VALUE = re.compile(r""""(?:[^"\\]++|\\.)*+"?|[\[{]|[^\s"\[\]{},:]++""")
_ONLY_IN_JSON = re.compile(r"\\/|\\u[dD][89a-fA-F]|[\x7f-\x9f\ufffe\uffff]|\A\s*\t|\" *[\r\n]\s*:")
_ESCAPE = re.compile(r"\\.")
# go-yaml knows the escape `\'` and not `\/`. With libyaml it is the other way round, and neither knows `\?`.
_ESCAPES_OF_GO = {r"\'": "'", r"\/": r"\?"}


class YamlError(ValueError):
    """The text is not valid YAML. The message reads like `yaml: line 6: could not find expected ':'`."""


@dataclass(frozen=True, slots=True)
class Document:
    """Holds one document of a file, the line where its content begins (from 1), and the errors of a strict reader, such
    as `line 6: key "a" already set in map`.
    """

    value: Any
    line: int = 1
    repeated: tuple[str, ...] = ()


def load(content: str | bytes, strict: bool = False) -> Any:
    """Parse the first document, or return None if there is none.

    Raises YamlError. A duplicate key is an error with `strict`, and otherwise the last value wins.
    """
    first = next(documents(content), None)
    return _value(first, strict) if first else None


def load_all(content: str | bytes, strict: bool = False) -> list[Any]:
    """Parse all documents that are not empty. Raises YamlError."""
    return [_value(each, strict) for each in documents(content)]


def load_generated(content: bytes) -> list[Any]:
    """Parse like `load_all`, but several times as fast if the text is as plain as programs write it."""
    import yaml

    if len(content) <= saved_text.BYTES_MAX:
        with contextlib.suppress(yaml.YAMLError, YamlError, _NotPlain):  # `load_all` words the error.
            return _plain_documents(content)
    return load_all(content)


class _NotPlain(Exception):
    """The text has an alias, a tag, a merge, a key that is not a string, or very deep nesting."""


def _plain_documents(content: bytes) -> list[Any]:
    """Build values straight from the parser's events. The loop runs for each value, so it avoids calls."""
    import yaml

    next_event = getattr(yaml, "CSafeLoader", yaml.SafeLoader)(content).get_event
    scalar_event = yaml.ScalarEvent
    found: list[Any] = []
    members = found  # of the innermost collection. Those of a mapping are its keys and values in turn.
    parents: list[list[Any]] = []
    for event in iter(next_event, None):
        kind = type(event)
        if kind is scalar_event and event.tag is None:
            text = event.value
            is_string = event.style or (text not in _WORDS and text[0] not in _NUMBER_STARTS)
            members.append(text if is_string else _scalar(text))
        elif kind is yaml.MappingEndEvent:
            keys = members[::2]
            if "<<" in keys or not _ONLY_STRINGS.issuperset(map(type, keys)):
                raise _NotPlain
            mapping = dict(zip(keys, members[1::2], strict=True))
            members = parents.pop()
            members.append(mapping)
        elif kind is yaml.MappingStartEvent or kind is yaml.SequenceStartEvent:
            parents.append(members)
            members = []
            if len(parents) > nesting.DEPTH_MAX:
                raise _NotPlain
        elif kind is yaml.SequenceEndEvent:
            parents[-1].append(members)
            members = parents.pop()
        elif isinstance(event, yaml.NodeEvent):
            raise _NotPlain
    return [value for value in found if value is not None]


def _value(document: Document, strict: bool) -> object:
    if strict and document.repeated:
        raise YamlError("yaml: unmarshal errors:\n  " + "\n  ".join(document.repeated))
    return document.value


def documents(content: str | bytes, is_request: bool = False) -> Iterator[Document]:
    """Yield the documents one by one, so that the first can be read whatever follows it. Raises YamlError.

    The body of a request is refused for all that go-yaml refuses, even if it is valid JSON. A file may be any JSON.
    """
    import yaml

    if len(content) > saved_text.BYTES_MAX:
        raise YamlError(f"yaml: the input is {saved_text.too_large(saved_text.BYTES_MAX)}")
    try:
        text = saved_text.decode(content) if isinstance(content, bytes) else content.removeprefix("\ufeff")
    except saved_text.TextError as error:
        raise YamlError(f"yaml: {error}") from None
    if text.lstrip()[:1] in ("{", "[") and not (is_request and _ONLY_IN_JSON.search(text)):
        _check_json_size(text)
        try:
            yield Document(_json(text), text[: len(text) - len(text.lstrip())].count("\n") + 1)
            return
        except ValueError:
            pass  # a flow mapping, several objects, or a mistake: YAML's reader says where
    try:
        budget = _Budget(values=min(len(text), VALUES_MAX) + _EXPANSION_MAX)
        for node in _nodes(text):
            made = _Construction(budget, is_request)
            value = made.value(node)
            if value is not None or is_request:
                yield Document(value, node.start_mark.line + 1, tuple(made.repeated))
    except yaml.YAMLError as error:
        raise YamlError(_words(error, text)) from error
    except RecursionError:
        raise YamlError("yaml: exceeded max depth") from None


def first_mapping_node(content: bytes) -> Any:
    """Return PyYAML's node of the first document that is a mapping, or None. Nodes know their lines."""
    import yaml

    try:
        nodes = _nodes(saved_text.decode(content))
        return next((node for node in nodes if isinstance(node, yaml.MappingNode)), None)
    except (yaml.YAMLError, YamlError, saved_text.TextError):
        return None


def _check_json_size(text: str) -> None:
    """Count the values without making them. Raises YamlError if there are too many."""
    if len(text) <= VALUES_MAX:
        return
    beyond_limit = itertools.islice(_JSON_VALUE.finditer(text), VALUES_MAX, None)
    if any(beyond_limit):
        raise YamlError(_TOO_MANY.format(VALUES_MAX))


def _json(text: str) -> object:
    """Parse JSON, which has escapes that YAML 1.1 lacks. Raises ValueError, also for a repeated key."""

    def pairs(items: list[tuple[str, object]]) -> dict[str, object]:
        made = dict(items)
        if len(made) != len(items):
            raise ValueError("a key is repeated")
        return made

    def refuse(word: str) -> object:
        raise ValueError(word)

    try:
        return json.loads(
            text,
            object_pairs_hook=pairs,
            parse_int=lambda digits: _number(int(digits)),
            parse_float=lambda digits: _number(float(digits)),
            parse_constant=refuse,
        )
    except (RecursionError, OverflowError):
        raise ValueError("too deep, or too large a number") from None


def _events(text: str) -> Iterator[Any]:
    """Yield the parser's events within the limits of size and depth."""
    import yaml

    values = 0
    depth = 0
    for event in yaml.parse(text, getattr(yaml, "CSafeLoader", yaml.SafeLoader)):
        values += isinstance(event, yaml.NodeEvent)
        depth += isinstance(event, yaml.CollectionStartEvent) - isinstance(event, yaml.CollectionEndEvent)
        if values > VALUES_MAX:
            raise YamlError(_TOO_MANY.format(VALUES_MAX))
        if depth > _DEPTH_MAX:
            raise YamlError("yaml: exceeded max depth")
        yield event


def _with_escapes(text: str, replacements: dict[str, str]) -> str:
    """Replace escapes in the text's double-quoted scalars. Elsewhere a backslash is an ordinary character."""
    import yaml

    if not any(escape in text for escape in replacements):
        return text
    readable = _ESCAPE.sub(lambda found: "_'" if found[0] == r"\'" else found[0], text)
    pieces = []
    done = 0
    with contextlib.suppress(yaml.YAMLError):  # The second reading meets the same error.
        for event in _events(readable):
            if getattr(event, "style", None) == '"':
                pieces.append(text[done : event.start_mark.index])
                done = event.end_mark.index
                scalar = text[event.start_mark.index : done]
                pieces.append(_ESCAPE.sub(lambda found: replacements.get(found[0], found[0]), scalar))
    return "".join(pieces) + text[done:]


def _nodes(text: str) -> Iterator[Any]:
    """Yield the root node of each document. Unlike in PyYAML's own composer, an anchor may be defined again."""
    import yaml

    anchors: dict[str, Any] = {}
    parents: list[Any] = []
    node: Any = None
    for event in _events(_with_escapes(text, _ESCAPES_OF_GO)):
        _check_known_to_go(event, parents)
        if isinstance(event, yaml.NodeEvent):
            node = _aliased(event.anchor, anchors) if isinstance(event, yaml.AliasEvent) else _node(event)
            if event.anchor:
                anchors[event.anchor] = node
            if parents:
                parents[-1].value.append(node)
            if isinstance(event, yaml.CollectionStartEvent):
                parents.append(node)
        elif isinstance(event, yaml.CollectionEndEvent):
            node = parents.pop()
            node.end_mark = event.end_mark
            if node.id == "mapping":
                node.value = list(zip(node.value[::2], node.value[1::2], strict=True))
        elif isinstance(event, yaml.DocumentEndEvent):
            anchors.clear()
            yield node


def _check_known_to_go(event: Any, parents: list[Any]) -> None:
    """Refuse what libyaml has learnt since go-yaml was made from it."""
    if getattr(event, "version", None) not in (None, (1, 1)):
        raise YamlError("yaml: found incompatible YAML document")
    if "?" in getattr(event, "value", "") and not event.style and parents and parents[-1].flow_style:
        where = f"line {event.start_mark.line}: " if event.start_mark.line else ""
        bracket = "]" if parents[-1].id == "sequence" else "}"
        raise YamlError(f"yaml: {where}did not find expected ',' or '{bracket}'")


def _node(event: Any) -> Any:
    """Return the node that an event begins."""
    import yaml

    start = event.start_mark
    if isinstance(event, yaml.SequenceStartEvent):
        return yaml.SequenceNode(_TAG + "seq", [], start, None, event.flow_style)
    if isinstance(event, yaml.MappingStartEvent):
        return yaml.MappingNode(_TAG + "map", [], start, None, event.flow_style)
    tag = event.tag or (_TAG + "str" if event.style else _PLAIN)
    return yaml.ScalarNode(tag, event.value, start, event.end_mark, event.style)


def _aliased(name: Any, anchors: dict[str, Any]) -> Any:
    if name not in anchors:
        raise YamlError(f"yaml: unknown anchor '{name}' referenced")
    if anchors[name].end_mark is None:
        raise YamlError(f"yaml: anchor '{name}' value contains itself")
    return anchors[name]


@dataclass(slots=True)
class _Budget:
    """What is left for all documents of a file, once their aliases are expanded."""

    values: int
    characters: int = saved_text.BYTES_MAX

    def spend(self, node: Any) -> None:
        self.values -= 1
        if node.id == "scalar":
            self.characters -= len(node.value)
        if self.values < 0 or self.characters < 0:
            raise YamlError("yaml: document contains excessive aliasing")


class _Construction:
    """Builds a document's value from its nodes."""

    def __init__(self, budget: _Budget, counts_merged_keys: bool) -> None:
        self._counts_merged_keys = counts_merged_keys
        self._budget = budget
        self.repeated: list[str] = []

    def value(self, node: Any) -> Any:
        self._budget.spend(node)
        if node.id == "scalar":
            return _scalar(node.value) if node.tag == _PLAIN else _tagged(node.tag, node.value)
        if node.id == "sequence":
            return [self.value(item) for item in node.value]
        made: dict[str, Any] = {}
        given: set[str] = set()
        for key_node, value_node in node.value:
            if key_node.tag in (_PLAIN, _TAG + "merge") and key_node.value == "<<":
                self._merge(made, value_node)
                if self._counts_merged_keys:  # go-yaml also reports a key that overrides a merged one.
                    given.update(made)
                continue
            key = _key(self.value(key_node))
            if key in given:
                self.repeated.append(f'line {value_node.start_mark.line + 1}: key "{key}" already set in map')
            given.add(key)
            made[key] = self.value(value_node)
        return made

    def _merge(self, made: dict[str, Any], node: Any) -> None:
        """Apply a merge key.

        As in go-yaml v2, it overwrites the keys above `<<`, and the first of its mappings wins.
        """
        merged = self.value(node)
        for one in reversed(merged) if isinstance(merged, list) else [merged]:
            if not isinstance(one, dict):
                raise YamlError("yaml: map merge requires map or sequence of maps as the value")
            made.update(one)


def _key(key: object) -> str:
    if isinstance(key, str):
        return key
    if key is None:
        raise YamlError("unsupported map key of type: %!s(<nil>), key: <nil>")
    if isinstance(key, list | dict):
        raise YamlError(f"yaml: invalid map key: {json.dumps(key)}")
    return json.dumps(key)


def _scalar(text: str) -> object:
    """Resolve an unquoted scalar (go-yaml v2, resolve.go). Raises YamlError for a number that JSON cannot express."""
    if text in _WORDS:
        return _WORDS[text]
    if text[0] not in _NUMBER_STARTS or text.startswith("._"):
        return text
    if text.lower() in _INFINITE and text.lstrip("+-")[1:] in ("nan", "NaN", "NAN", "inf", "Inf", "INF"):
        raise YamlError(f"json: unsupported value: {_INFINITE[text.lower()]}")
    plain = text.replace("_", "")
    found = _INTEGER.fullmatch(plain)
    if found is not None:
        sign, *digits = found.groups()
        if len(plain) > _DIGITS_MAX:
            return text
        value = next(int(part, base) for part, base in zip(digits, (16, 2, 8, 10), strict=True) if part)
        if value < 2**64:
            return _number(-value if sign == "-" else value)
    if _FLOAT.fullmatch(plain) and not math.isinf(float(plain)):
        return _number(float(plain))
    return text


def _number(value: int | float) -> int | float:
    """Return an int if the number is whole and fits into 64 bits, as Go's readers do. JSON has one kind of number."""
    return int(value) if -(2**63) <= value < 2**63 and value == int(value) else float(value)


def _tagged(tag: str, text: str) -> object:
    """Resolve a tagged or quoted scalar. Raises YamlError if the value does not match its tag."""
    name = tag.removeprefix(_TAG)
    if name == "binary":
        from kubette.stdx import go_base64

        try:
            return go_base64.decode(text).decode(errors="replace")
        except ValueError:
            raise YamlError("yaml: !!binary value contains invalid base64 data") from None
    kinds: dict[str, Any] = {"bool": bool, "int": int, "float": (int, float), "null": type(None)}
    if name not in kinds or not tag.startswith(_TAG):
        return text
    value = _scalar(text)
    if not isinstance(value, kinds[name]) or (isinstance(value, bool) and name != "bool"):
        found = {bool: "bool", int: "int", float: "float", str: "str"}.get(type(value), "null")
        raise YamlError(f"yaml: cannot decode !!{found} `{text}` as a !!{name}")
    return value


def dump(document: object) -> str:
    """Format YAML with sorted keys, and quote ambiguous strings as Go does, such as `""` and `"0"`."""
    import yaml

    return str(yaml.dump(document, Dumper=_dumper(), default_flow_style=False, allow_unicode=True, width=2**31 - 1))


@functools.cache
def _dumper() -> Any:
    import yaml

    tag = "tag:yaml.org,2002:str"

    class Dumper(getattr(yaml, "CSafeDumper", yaml.SafeDumper)):  # type: ignore[misc]
        def ignore_aliases(self, data: object) -> bool:
            return True

        def text(self, text: str) -> object:
            could_be_other = self.resolve(yaml.ScalarNode, text, (True, False)) != tag or _scalar(text) is not text
            return self.represent_scalar(tag, text, style="|" if "\n" in text else '"' if could_be_other else None)

    Dumper.add_representer(str, Dumper.text)
    return Dumper


def _words(error: Exception, text: str = "") -> str:
    """Return the message that go-yaml gives for the same mistake in `text`.

    go-yaml counts lines from 0, except in scanner errors, and never mentions line 0.
    """
    from yaml.reader import ReaderError
    from yaml.scanner import ScannerError

    mark = getattr(error, "problem_mark", None)
    problem = getattr(error, "problem", None)
    if isinstance(error, ReaderError):
        return f"yaml: line {text.count(chr(10), 0, error.position) + 1}: control characters are not allowed"
    line = mark.line + isinstance(error, ScannerError) if mark is not None and mark.line else 0
    return f"yaml: line {line}: {problem}" if line else f"yaml: {problem or ' '.join(str(error).split())}"
