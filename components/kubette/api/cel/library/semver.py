"""Pure: `semver('1.2.3')`, ordered as Semantic Versioning 2.0.0 §11 says."""

import re
from dataclasses import dataclass
from typing import ClassVar

from kubette.api.cel.library.overload import SCAN, comparisons, overload, succeeds
from kubette.api.cel.values import EvaluationError
from kubette.stdx import go_integers
from kubette.stdx.go_quoting import quoted


@dataclass(frozen=True, slots=True, order=True)
class Version:
    cel_type: ClassVar[str] = "kubernetes.Semver"
    major: int
    minor: int
    patch: int
    is_release: bool
    prerelease: tuple[tuple[str, int], ...]  # A numeric part has an empty text, so it sorts before every word.


def _number(text: str, what: str) -> int:
    if not re.fullmatch("[0-9]*", text):
        raise EvaluationError(f"Invalid character(s) found in {what.lower()} {quoted(text)}")
    if len(text) > 1 and text[0] == "0":
        raise EvaluationError(f"{what} must not contain leading zeroes {quoted(text)}")
    try:
        return go_integers.parse_uint(text)
    except ValueError as error:
        raise EvaluationError(str(error)) from None


def _identifiers(text: str, what: str) -> list[str]:
    for word in text.split("."):
        if not re.fullmatch("[0-9A-Za-z-]+", word):
            raise EvaluationError(
                f"Invalid character(s) found in {what.lower()} {quoted(word)}" if word else f"{what} is empty"
            )
    return text.split(".")


def _normalized(text: str) -> str:
    parts = [
        re.sub("^0+(?=[0-9])|^(?=[^0-9].)", lambda found: "" if found[0] else "0", part)
        for part in text.removeprefix("v").split(".", 2)
    ]
    if len(parts) < 3 and re.search("[+-]", parts[-1]):
        raise EvaluationError("short version cannot contain PreRelease/Build meta data")
    return ".".join([*parts, "0", "0"][:3])


def parse(text: str, normalize: bool = False) -> Version:
    parts = (_normalized(text) if normalize else text).split(".", 2)
    if len(parts) < 3:
        raise EvaluationError("No Major.Minor.Patch elements found" if text else "Version string empty")
    rest, plus, build = parts[2].partition("+")
    patch, dash, prerelease = rest.partition("-")
    numbers = _number(parts[0], "Major number"), _number(parts[1], "Minor number"), _number(patch, "Patch number")
    words = _identifiers(prerelease, "Prerelease") if dash else []
    if plus:
        _identifiers(build, "Build meta data")
    return Version(
        *numbers,
        not dash,
        tuple(("", _number(word, "Numeric PreRelease version")) if word.isdigit() else (word, 0) for word in words),
    )


OVERLOADS = [
    *(overload(f"semver({params}) kubernetes.Semver", parse, SCAN) for params in ("string", "string, bool")),
    *(overload(f"isSemver({params}) bool", succeeds(parse), SCAN) for params in ("string", "string, bool")),
    overload(".major(kubernetes.Semver) int", lambda version: version.major),
    overload(".minor(kubernetes.Semver) int", lambda version: version.minor),
    overload(".patch(kubernetes.Semver) int", lambda version: version.patch),
    *comparisons(Version.cel_type),
]
