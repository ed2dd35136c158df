"""Pure: `format.dns1123Label().validate(…)`: the API's own rules for names, and some formats of schemas."""

import re
from collections.abc import Callable
from dataclasses import dataclass
from typing import ClassVar

from kubette.api.cel.library import standard, strings, times, urls
from kubette.api.cel.library.overload import Price, overload, scan, succeeds
from kubette.api.cel.values import NONE, Optional
from kubette.apimachinery import names

Check = Callable[[str], list[str]]


@dataclass(frozen=True, slots=True)
class Format:
    cel_type: ClassVar[str] = "kubernetes.NamedFormat"
    check: Check
    pattern_size: int  # it costs what a regular expression of this length would


def _prefix(check: Check) -> Check:
    return lambda text: check(names.mask_trailing_dash(text))


def _unless(holds: Callable[[str], object], complaint: str) -> Check:
    return lambda text: [] if holds(text) else [complaint]


_is_timestamp = succeeds(times.parse_timestamp)
_FORMATS = {
    "dns1123Label": Format(names.dns1123_label, 30),
    "dns1123Subdomain": Format(names.dns1123_subdomain, 60),
    "dns1035Label": Format(names.dns1035_label, 30),
    "dns1123LabelPrefix": Format(_prefix(names.dns1123_label), 30),
    "dns1123SubdomainPrefix": Format(_prefix(names.dns1123_subdomain), 60),
    "dns1035LabelPrefix": Format(_prefix(names.dns1035_label), 30),
    "qualifiedName": Format(names.qualified_name, 60),
    "labelValue": Format(names.label_value, 40),
    "uri": Format(urls.problems, 1103),
    "uuid": Format(
        _unless(
            re.compile(r"(?i)[0-9a-f]{8}(-?[0-9a-f]{4}){3}-?[0-9a-f]{12}").fullmatch, "does not match the UUID format"
        ),
        70,
    ),
    "byte": Format(
        _unless(lambda text: len(text) % 4 == 0 and re.fullmatch(r"[A-Za-z0-9+/]+={0,2}", text), "invalid base64"), 84
    ),
    "date": Format(_unless(lambda text: _is_timestamp(f"{text}T00:00:00Z"), "invalid date"), 71),
    "datetime": Format(_unless(lambda text: _is_timestamp(text.upper()), "invalid datetime"), 71),
}

OVERLOADS = [
    *(
        overload(f"format.{name}() kubernetes.NamedFormat", lambda named=named: named)
        for name, named in _FORMATS.items()
    ),
    overload("format.named(string) optional_type(kubernetes.NamedFormat)", lambda name: standard.find(_FORMATS, name)),
    overload(
        ".validate(kubernetes.NamedFormat, string) optional_type(list(string))",
        lambda named, text: Optional(problems) if (problems := named.check(text)) else NONE,
        Price(
            lambda named, text: strings.match_cost(len(text), named.pattern_size), lambda _, text: scan(text.size) * 32
        ),
    ),
]
