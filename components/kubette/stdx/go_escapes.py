"""Pure: writes JSON as Go's encoding/json does, which escapes five more characters to protect browsers."""

import json

_ESCAPES = {char: f"\\u{ord(char):04x}" for char in "<>&\u2028\u2029"}


def escaped(text: str) -> str:
    """Add Go's escapes to a JSON text."""
    for char, escape in _ESCAPES.items():
        text = text.replace(char, escape)
    return text


def marshal(document: object, indent: int | None = None) -> str:
    """Encode a document, with its keys in their given order."""
    separators = (",", ": " if indent else ":")
    return escaped(json.dumps(document, ensure_ascii=False, indent=indent, separators=separators))
