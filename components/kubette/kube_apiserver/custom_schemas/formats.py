"""Pure: the formats of strings and numbers that are checked (kube-openapi's strfmt). Any other is a note for people."""

import re
import unicodedata
from collections.abc import Callable

from kubette.apimachinery import names
from kubette.kube_apiserver.custom_schemas.keywords import INT_OR_STRING, Node
from kubette.stdx import go_addresses, go_time, go_urls

Check = Callable[[str], bool]

# A release checks only what the one before it knows, so that it can be rolled back to that.
_NAMES_SINCE = 35
NUMBERS_SINCE_MINOR = 36
_OF_NUMBERS = {"integer": ("int32", "int64"), "number": ("float", "double")}
_FLOAT32_END = 2**128 - 2**103  # From here on, a number is rounded to infinity.


def _like(pattern: str) -> Check:
    return lambda text: re.fullmatch(pattern, text, re.ASCII) is not None


def _uuid(version: str = "[0-9a-f]", variant: str = "[0-9a-f]") -> Check:
    return _like(
        "(?i)h{8}-?h{4}-?Vh{3}-?Wh{3}-?h{12}".replace("h", "[0-9a-f]").replace("V", version).replace("W", variant)
    )


def _is_read_by(read: Callable[[str], object]) -> Check:
    def check(text: str) -> bool:
        try:
            read(text)
        except ValueError:
            return False
        return True

    return check


def _date(text: str) -> bool:
    return _is_read_by(go_time.parse)(f"{text}T00:00:00Z")


def _date_time(text: str) -> bool:
    day, _, time = text.lower().partition("t")
    return _date(day) and _like(r"([01]\d|2[0-3]):[0-5]\d:[0-5]\d(.\d+)?(z|[+-]\d\d:\d\d)")(time)


def _duration(text: str) -> bool:
    """Accept a Go duration, or any text that contains a number with a unit."""
    unit = r"(?:ns|[uµμ]s|ms|[smhdw]|hr|wk)(?![a-zµ])|nano|micro|milli|sec|min|hour|day|week"
    return text in ("0", "+0", "-0") or re.search(rf"[0-9]\.?\s*(?:{unit})", text.lower()) is not None


def _mac(text: str) -> bool:
    return any(
        len(groups := text.split(separator)) * digits in (12, 16, 40)
        and all(map(_like(f"[0-9a-fA-F]{{{digits}}}"), groups))
        for separator, digits in ((":", 2), ("-", 2), (".", 4))
    )


def _hostname(text: str) -> bool:
    """Check a host name. Letters of any script are allowed, and symbols are treated like digits.

    A name without dots may have one hyphen, as its second character.
    """
    if len(text.encode()) > 255 or any(len(label.encode()) > 63 for label in text.split(".")):
        return False
    plain = "".join({"L": "a", "S": "0"}.get(unicodedata.category(char)[0], char) for char in text)
    return _like(r"[a\d]-?[a\d]*|([a\d]([a\d-]*[a\d])?\.)+aa+")(plain)


def is_email(text: str) -> bool:
    """RFC 5322 §3.4, with a display name or without."""
    atom = r'[^\x00-\x20\x7f()<>\[\]:;@\\,."]++'
    dotted = rf"{atom}(?:\.{atom})*+"
    address = rf'(?:{dotted}|"(?:[^"\\]|\\.)++")@(?:{dotted}|\[[\da-fA-F.:]++\])'
    return _like(rf"(?:{address}|[^<>@]*+<{address}>)(?: *+\([^()]*+\))?")(text.strip(" \t"))


def _isbn10(text: str) -> bool:
    digits = re.sub(r"[\s-]", "", text)
    return (
        _like(r"\d{9}[\dX]")(digits)
        and sum(place * "0123456789X".index(one) for place, one in enumerate(digits, 1)) % 11 == 0
    )


def _isbn13(text: str) -> bool:
    digits = re.sub(r"[\s-]", "", text)
    return _like(r"\d{13}")(digits) and (sum(map(int, digits[::2])) + 3 * sum(map(int, digits[1::2]))) % 10 == 0


def _credit_card(text: str) -> bool:
    digits = re.sub(r"[^0-9]", "", text)
    beginnings = {13: "4", 14: "30[0-5]|3[68]", 15: "3[47]|2131|1800", 16: "4|5[1-5]|6011|65|35"}.get(len(digits))
    if beginnings is None or not re.match(beginnings, digits):
        return False
    # Luhn's sum
    return (sum(map(int, digits[::-2])) + sum(sum(divmod(2 * int(one), 10)) for one in digits[-2::-2])) % 10 == 0


_CHECKS: dict[str, Check] = {
    "bsonobjectid": _like("[0-9a-fA-F]{24}"),
    "byte": lambda text: len(text) % 4 == 0 and _like("[A-Za-z0-9+/]+={0,2}")(text),
    "cidr": _is_read_by(go_addresses.parse_sloppy_cidr),
    "creditcard": _credit_card,
    "date": _date,
    "datetime": _date_time,
    "duration": _duration,
    "email": is_email,
    "hexcolor": _like("#?([0-9a-fA-F]{3}){1,2}"),
    "hostname": _hostname,
    "ipv4": lambda text: "." in text and go_addresses.sloppy_ip_or_none(text) is not None,
    "ipv6": lambda text: ":" in text and go_addresses.ip_or_none(text) is not None,
    "isbn": lambda text: _isbn10(text) or _isbn13(text),
    "isbn10": _isbn10,
    "isbn13": _isbn13,
    "k8slongname": lambda text: not names.dns1123_subdomain(text),
    "k8sshortname": lambda text: not names.dns1123_label(text),
    "mac": _mac,
    "password": lambda text: True,
    "rgbcolor": _like(r"rgb\(N,N,N\)".replace("N", r"\s*([1-9]?\d|1\d\d|2[0-4]\d|25[0-5])\s*")),
    "ssn": _like(r"\d{3}[- ]\d\d[- ]\d{4}"),
    "uri": _is_read_by(go_urls.parse_request_uri),
    "uuid": _uuid(),
    "uuid3": _uuid("3"),
    "uuid4": _uuid("4", "[89ab]"),
    "uuid5": _uuid("5", "[89ab]"),
}


def check_of(name: str, minor: int) -> Check | None:
    """Return the check for a format, or None if the release does not know it. Hyphens in the name are ignored."""
    return None if name.startswith("k8s") and minor < _NAMES_SINCE else _CHECKS.get(name.replace("-", ""))


def recognized(node: Node, minor: int) -> str:
    """Return a schema's format, or an empty string if the release ignores it."""
    name: str = node.get("format", "")
    form = node.get("type", "string")
    if minor >= NUMBERS_SINCE_MINOR and form != "string":
        return name if name in _OF_NUMBERS.get(form, ()) else ""
    return name if check_of(name, minor) else ""


def is_in_range(number: float, node: Node) -> bool:
    """Return whether the Go type that a schema's type and format name can hold the number."""
    if INT_OR_STRING in node:
        return True
    if node.get("type") == "integer":
        end = 2**31 if node.get("format") == "int32" else 2**63
        if type(number) is float and number == -(2**63):
            return False  # Go rounds the digits of a float before it parses them as an integer.
        return -end <= number < end and not number % 1
    return node.get("type") != "number" or node.get("format") != "float" or abs(number) < _FLOAT32_END
