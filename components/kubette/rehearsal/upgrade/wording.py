"""The phrases that several findings share."""

import re
from collections.abc import Sequence

from kubette.api.releases import Release
from kubette.rehearsal.upgrade import archives

ADD_ARCHIVE = f"Run `{archives.COMMAND}` on the node, and pass the archive with another --from."
ADD_FILE = f"{ADD_ARCHIVE} Add the file to the command's paths if they lack it."
_NAMES_SHOWN_MAX = 3
_QUOTED_LENGTH_MAX = 400
# The errors of programs repeat a whole file, a flag's value, and a URL with its password.
_MAY_BE_SECRET = (
    (re.compile(r"( is missing) in '.*", re.DOTALL), r"\1"),
    (
        re.compile(r'(invalid (?:argument|value)) ".*" (for (?:flag )?"?--?[\w-]*(?:password|secret|token|header)).*'),
        r"\1 \2",
    ),
    (re.compile(r"(?<=://)[^/@\s]*@"), ""),
)


def line(release: Release) -> str:
    """Return a release's minor line as a stage, such as `1.35`."""
    return release.line.removeprefix("v")


def quoted(error: object) -> str:
    """Return a program's error as the end of a sentence."""
    text = str(error)
    for pattern, replacement in _MAY_BE_SECRET:
        text = pattern.sub(replacement, text)
    text = " ".join(text.split()).rstrip(".")
    return f"{text}." if len(text) <= _QUOTED_LENGTH_MAX else f"{text[:_QUOTED_LENGTH_MAX]}…"


def listed(names: Sequence[str]) -> str:
    """Return `a, b and c`, or `a, b, c and 4 others`."""
    shown = list(names)
    if len(names) > _NAMES_SHOWN_MAX + 1:
        shown = [*names[:_NAMES_SHOWN_MAX], f"{len(names) - _NAMES_SHOWN_MAX} others"]
    *first, last = shown
    return f"{', '.join(first)} and {last}" if first else last


def add_dump(resource: str) -> str:
    return f"Use a snapshot of etcd, or add the output of `kubectl get {resource} -A -o yaml` with another --from."
