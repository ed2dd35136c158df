"""Pure: `-o kyaml`: YAML that hangs on no white space, with every text in quotes (upstream: KEP-5295,
sigs.k8s.io/yaml/kyaml).

For kubeadm's own documents, whose keys are names of fields: those need no quotes.
"""

import json
from typing import Any

_ESCAPES = {
    '"': '\\"', "\\": "\\\\", "\0": "\\0", "\a": "\\a", "\b": "\\b", "\t": "\t", "\v": "\\v", "\f": "\\f", "\r": "\\r",
    "\x1b": "\\e", "\x85": "\\N", "\xa0": "\\_", "\u2028": "\\L", "\u2029": "\\P",
}  # fmt: skip


def dump(document: dict[str, Any]) -> str:
    return f"---\n{_node(document, 0)}\n"


def _node(value: Any, level: int) -> str:
    inside = "  " * (level + 1)
    here = "  " * level
    match value:
        case dict() if value:
            return (
                "{\n"
                + "".join(f"{inside}{name}: {_node(each, level + 1)},\n" for name, each in value.items())
                + here
                + "}"
            )
        case list() if value and all(isinstance(each, dict | list) for each in value):
            return "[" + ", ".join(_node(each, level) for each in value) + "]"
        case list() if value:
            return "[\n" + "".join(f"{inside}{_node(each, level + 1)},\n" for each in value) + here + "]"
        case str():
            return _text(value, inside)
        case _:
            return json.dumps(value)


def _text(value: str, indent: str) -> str:
    """Of several lines each gets its own, one column further in; a space that begins one is escaped, or it would be
    lost.
    """
    if "\n" not in value:
        return f'"{_escaped(value)}"'
    *lines, last = value.split("\n")
    shown = [f"{_line(line, indent)}\\n\\\n" for line in lines] + ([f"{_line(last, indent)}\\\n"] if last else [])
    return f'"\\\n{"".join(shown)}{indent}"'


def _line(text: str, indent: str) -> str:
    return indent + ("\\" if text[:1].isspace() else " ") + _escaped(text)


def _escaped(text: str) -> str:
    return "".join(
        _ESCAPES.get(c) or (c if c.isprintable() else f"\\x{ord(c):02x}" if c < "\x80" else f"\\u{ord(c):04x}")
        for c in text
    )
