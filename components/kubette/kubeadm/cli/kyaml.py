"""Pure: writes `-o kyaml`, which is YAML with brackets and quoted strings (upstream: KEP-5295).

The keys of kubeadm's documents are names of fields, so they need no quotes.
"""

import json

_ESCAPES = {
    '"': '\\"', "\\": "\\\\", "\0": "\\0", "\a": "\\a", "\b": "\\b", "\t": "\t", "\v": "\\v", "\f": "\\f", "\r": "\\r",
    "\x1b": "\\e", "\x85": "\\N", "\xa0": "\\_", "\u2028": "\\L", "\u2029": "\\P",
}  # fmt: skip


def dump(document: dict[str, object]) -> str:
    return f"---\n{_node(document, 0)}\n"


def _node(value: object, level: int) -> str:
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
    """Quote a string, and keep its lines apart. A leading space is escaped, because YAML would drop it."""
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
