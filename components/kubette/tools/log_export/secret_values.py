"""Pure: hides the values of known Secrets in a text, together with the credentials that `redaction.py` recognises.

A program rarely prints a value as it is stored. So each value is looked for in the usual encodings, and so are the
lines of a file and the passwords inside a URL or a configuration. A value that was hashed or compressed is not found.
"""

import base64
import functools
import json
import re
import urllib.parse
from collections.abc import Iterator

from kubette.apimachinery.objects import Object
from kubette.stdx import go_base64
from kubette.tools import redaction

MARK = redaction.MARK.decode()
CHARACTERS_MIN = 6  # A shorter value, such as `true` or a port, would match all over a log.
_LINE_CHARACTERS_MIN = 12
_FRAGMENT_CHARACTERS_MIN = 8
_VALUES_REMEMBERED = 4096
_PASSWORDS = (
    re.compile(r"""(?i)(?:pass|token|secret|key|auth)[\w.-]{0,40}["']?\s*[:=]\s*["']?([^\s"',;&]+)"""),
    re.compile(r"://[^\s:/@]*:([^\s/@]+)@"),
)
_ELLIPSIS = re.compile(r"(…|\.\.\.)")


class SecretValues:
    """The values of some Secrets. Several threads may add to them."""

    def __init__(self) -> None:
        self._values: set[bytes] = set()
        self._names: set[str] = set()

    def add(self, secret: Object) -> None:
        """Learn a Secret's values. It may be a patch, or one that the API has refused."""
        if isinstance(metadata := secret.get("metadata"), dict):
            self.allow(f"secrets/{metadata.get('namespace')}/{metadata.get('name')}")
        for key, text in _entries(secret, "stringData"):
            self.allow(key)
            self._values.add(text.encode(errors="replace"))
        for key, text in _entries(secret, "data"):
            self.allow(key)
            try:
                self._values.add(go_base64.decode(text, go_base64.STD))
            except ValueError:
                self._values.add(text.encode(errors="replace"))

    def allow(self, name: str) -> None:
        """Leave alone every value that is part of this name. Secrets often hold the name of a host or of a user."""
        self._names.add(name)

    def update(self, other: "SecretValues") -> None:
        self._values.update(other._values)  # noqa: SLF001
        self._names.update(other._names)  # noqa: SLF001

    def mask(self) -> "Mask":
        """Return a mask for the values that are known by now."""
        names = "\0".join(self._names.copy())
        forms: set[str] = set()
        for value in self._values.copy():
            for part, spellings in _parts(value).items():
                if part not in names:
                    forms.update(spellings)
        return Mask(sorted(forms, key=lambda form: (-len(form), form)))


class Mask:
    """Replaces texts by a mark. The longest of the `forms` come first, because they may contain others."""

    def __init__(self, forms: list[str]) -> None:
        self._forms = forms
        self._all_forms = "\0".join(forms)

    def hide(self, text: str) -> str:
        """Return a text without the Secrets' values, private keys and tokens."""
        if len(text) < CHARACTERS_MIN:
            return text
        lines = text.encode(errors="surrogatepass").splitlines(keepends=True)
        return self.hide_values(b"".join(redaction.redacted(lines)).decode(errors="surrogatepass"))

    def hide_values(self, text: str) -> str:
        for form in self._forms:
            text = text.replace(form, MARK)
        # A value that was cut short has left a fragment beside the dots.
        pieces = _ELLIPSIS.split(text)
        for dots in range(1, len(pieces), 2):
            pieces[dots - 1] = self._without_last_fragment(pieces[dots - 1])
            pieces[dots + 1] = self._without_first_fragment(pieces[dots + 1])
        return "".join(pieces)

    def _without_last_fragment(self, text: str) -> str:
        length = 0
        while length < len(text) and text[-length - 1 :] in self._all_forms:
            length += 1
        return text[:-length] + MARK if length >= _FRAGMENT_CHARACTERS_MIN else text

    def _without_first_fragment(self, text: str) -> str:
        length = 0
        while length < len(text) and text[: length + 1] in self._all_forms:
            length += 1
        return MARK + text[length:] if length >= _FRAGMENT_CHARACTERS_MIN else text


def _entries(secret: Object, field: str) -> list[tuple[str, str]]:
    entries = secret.get(field)
    return [(key, str(value)) for key, value in entries.items() if value] if isinstance(entries, dict) else []


@functools.lru_cache(_VALUES_REMEMBERED)
def _parts(value: bytes) -> dict[str, set[str]]:
    """Return a value and those of its parts that are secret by themselves, each with its spellings."""
    text = value.decode(errors="replace").strip()
    parts = {}
    for line in map(str.strip, text.splitlines()):
        if len(line) >= _LINE_CHARACTERS_MIN:
            parts[line] = {*_escaped(line)}
    for pattern in _PASSWORDS:
        for password in pattern.findall(text):
            parts[password] = {*_escaped(password), *_encoded(password.encode())}
    parts[text] = {*_escaped(text), *_encoded(value), *_encoded(value.strip())}
    return {part: spellings for part, spellings in parts.items() if len(part) >= CHARACTERS_MIN}


def _escaped(text: str) -> Iterator[str]:
    yield text
    yield repr(text)[1:-1]
    yield urllib.parse.quote(text, safe="")
    yield urllib.parse.quote_plus(text)
    for is_ascii in (True, False):
        in_json = json.dumps(text, ensure_ascii=is_ascii)[1:-1]
        yield in_json
        yield json.dumps(in_json, ensure_ascii=is_ascii)[1:-1]
        yield in_json.replace("&", r"\u0026").replace("<", r"\u003c").replace(">", r"\u003e")  # as Go writes it


def _encoded(value: bytes) -> Iterator[str]:
    yield value.hex()
    yield " ".join(map(str, value))  # Go prints a slice of bytes like this.
    for encode in (base64.b64encode, base64.urlsafe_b64encode):
        yield encode(value).decode()
        # Inside a longer text, the value has one of three offsets, and shares a character with each neighbour.
        for offset, first in enumerate((0, 2, 3)):
            yield encode(bytes(offset) + value).decode()[first : (offset + len(value)) * 4 // 3]
