"""Pure: says whether a release has a change that reached several minor lines, each in a patch release of its own."""

from kubette.api import releases
from kubette.api.releases import Release


def has_change(release: Release, *firsts: str) -> bool:
    """Return whether the release has a change, given the first release of each line that has it, oldest first.

    The lines after the last one have it from their beginning. So with `1.31.12` and `1.32.8`, v1.32.7 lacks the
    change, and v1.33.0 has it.
    """
    parsed = [releases.parse(first) for first in firsts]
    if releases.is_newer_line(release, parsed[-1]):
        return True
    return any(release.minor == first.minor and release.patch >= first.patch for first in parsed)
