"""Pure: functions of strings: CEL's own, cel-go's extension in version 2, and Kubernetes' `find`."""

import math
from typing import Any

from kubette.api.cel.library.overload import COPY, SCAN, UNKNOWN, Operand, Price, by_size, overload, reserve, scan
from kubette.api.cel.regex import compile_pattern
from kubette.api.cel.values import EvaluationError, size_of
from kubette.apimachinery import go_values
from kubette.stdx.go_quoting import ESCAPES


def _pattern(text: str, complaint: str = "") -> Any:
    try:
        return compile_pattern(text)
    except ValueError as error:
        raise EvaluationError(f"{complaint}{error}") from None


def _matches(text: str, pattern: str) -> bool:
    return _pattern(pattern).search(text.encode()) is not None


def _find_all(text: str, pattern: str, limit: int = -1) -> list[str]:
    found: list[str] = []
    end = -1
    for match in _pattern(pattern, "Illegal regex: ").finditer(text):
        if len(found) == limit:
            break
        if match.end() != end:  # Go does not count an empty match that touches the one before.
            found.append(match.group())
        end = match.end()
    return found


def _position(text: str, at: int) -> int:
    if not 0 <= at <= len(text):
        raise EvaluationError(f"index out of range: {at}")
    return at


def _index_of(text: str, part: str, start: int = 0) -> int:
    if not part:
        return start
    return text.find(part, _position(text, start)) if start < len(text) else -1


def _last_index_of(text: str, part: str, start: int) -> int:
    if not part:
        return start
    return text.rfind(part, 0, _position(text, start) + len(part)) if start < len(text) else -1


def _substring(text: str, start: int, end: int) -> str:
    if start > end:
        raise EvaluationError(f"invalid substring range. start: {start}, end: {end}")
    return text[_position(text, start) : _position(text, end)]


def _replace(text: str, old: str, new: str, limit: int = -1) -> str:
    reserve(len(new) * min(text.count(old), limit if limit >= 0 else UNKNOWN))
    return text.replace(old, new, limit)


def _replaced_size(text: Operand, old: Operand, new: Operand, *_: Operand) -> int:
    if not old.literal:
        return (text.size + 1) * new.size + text.size
    return text.size if new.size <= old.size else math.ceil(text.size / old.size) * new.size


def _split(text: str, separator: str, limit: int = -1) -> list[str]:
    if limit == 0:
        return []
    if separator:
        return text.split(separator, max(limit - 1, -1))
    return [*text[: limit - 1], text[limit - 1 :]] if 0 < limit < len(text) else list(text)


def _split_size(text: Operand, _: Operand, limit: Operand | None = None) -> int:
    return text.size if limit is None or limit.literal is None else int(limit.literal) % 2**64


def _join(items: list[Any], separator: str = "") -> str:
    for item in items:
        if not isinstance(item, str):
            signature = "list, string" if separator else "list"
            raise EvaluationError(
                f"join: invalid input: {go_values.text(item)}"
                if isinstance(items[0], str)
                else f"no such overload: join({signature})"
            )
    return separator.join(items)


def _joined_size(items: Operand, separator: Operand | None = None) -> int:
    return (items.size * items.item_size if items.type.params else 0) + (
        separator.size * max(items.size - 1, 0) if separator else 0
    )


def match_cost(text_size: int, pattern_size: int, *_: int) -> int:
    return scan(text_size + 1) * math.ceil(pattern_size / 4)


_AFFIX = Price(SCAN.actual, lambda _, affix: scan(affix.size))
_FIND = by_size(match_cost, lambda text, *_: text.size)
_SEARCH = Price(lambda text, *_: len(text) // 10, SCAN.worst)
_REPLACE = by_size(lambda size, *_: scan(size, 2), _replaced_size)
_SPLIT = by_size(lambda size, *_: scan(size, 2), _split_size)
_JOIN = Price(
    lambda items, separator="": scan(sum(map(size_of, items)) + len(separator) * max(len(items) - 1, 0), 2),
    lambda *operands: scan(_joined_size(*operands)),
    _joined_size,
)

OVERLOADS = [
    overload(".contains(string, string) bool", str.__contains__, by_size(lambda text, part: scan(text) * scan(part))),
    overload(".startsWith(string, string) bool", str.startswith, _AFFIX),
    overload(".endsWith(string, string) bool", str.endswith, _AFFIX),
    overload(".matches(string, string) bool", _matches, by_size(match_cost)),
    overload("matches(string, string) bool", _matches),
    overload(".find(string, string) string", lambda text, pattern: "".join(_find_all(text, pattern, 1)), _FIND),
    overload(".findAll(string, string) list(string)", _find_all, _FIND),
    overload(".findAll(string, string, int) list(string)", _find_all, _FIND),
    overload(".charAt(string, int) string", lambda text, at: text[_position(text, at) : at + 1]),
    overload(".indexOf(string, string) int", _index_of, _SEARCH),
    overload(".indexOf(string, string, int) int", _index_of, _SEARCH),
    overload(".lastIndexOf(string, string) int", str.rfind, _SEARCH),
    overload(".lastIndexOf(string, string, int) int", _last_index_of, _SEARCH),
    overload(".lowerAscii(string) string", lambda text: text.encode().lower().decode(), COPY),
    overload(".upperAscii(string) string", lambda text: text.encode().upper().decode(), COPY),
    overload(".trim(string) string", str.strip, COPY),
    overload(".substring(string, int) string", lambda text, start: text[_position(text, start) :], COPY),
    overload(".substring(string, int, int) string", _substring, COPY),
    overload(".replace(string, string, string) string", _replace, _REPLACE),
    overload(".replace(string, string, string, int) string", _replace, _REPLACE),
    overload(".split(string, string) list(string)", _split, _SPLIT),
    overload(".split(string, string, int) list(string)", _split, _SPLIT),
    overload(".join(list(string)) string", _join, _JOIN),
    overload(".join(list(string), string) string", _join, _JOIN),
    overload(
        "strings.quote(string) string",
        lambda text: f'"{text.translate(ESCAPES)}"',
        by_size(scan, lambda text: text.size * 2 + 2),
    ),
]
JSON_PATCH = [
    overload("jsonpatch.escapeKey(string) string", lambda key: key.replace("~", "~0").replace("/", "~1"), COPY)
]
