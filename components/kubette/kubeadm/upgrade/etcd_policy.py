"""Pure: decides whether an upgrade may replace etcd (upstream: performEtcdStaticPodUpgrade in staticpods.go)."""

import re

_SEMANTIC = re.compile(r"v?(\d{1,9})\.(\d{1,9})\.(\d{1,9})(?:-([0-9A-Za-z.-]+))?(?:\+[0-9A-Za-z.-]+)?", re.ASCII)

Rank = tuple[list[int], bool, list[tuple[bool, int, str]]]


def _as_version(tag: str) -> str:
    """Convert a tag to a version. A tag cannot contain the `+` of build metadata, and has `_` instead."""
    return tag.replace("_", "+", 1)


def _rank(tag: str) -> Rank:
    """Return a key that sorts tags as SemVer 2.0.0 §11 does. Raises ValueError."""
    found = _SEMANTIC.fullmatch(_as_version(tag))
    if found is None:
        raise ValueError(f'could not parse "{_as_version(tag)}" as version')
    numbers = [int(number) for number in found.groups()[:3]]
    words = found[4].split(".") if found[4] else []
    prerelease = [(False, int(word), "") if word.isdecimal() else (True, 0, word) for word in words]
    return numbers, not prerelease, prerelease


def reason_to_skip(desired_tag: str, current_tag: str) -> str | None:
    """Return why etcd must keep its image. An older etcd may not start on the data of a newer one.

    Raises ValueError if a tag is not a version.
    """
    desired = _as_version(desired_tag).removeprefix("v")
    current = _as_version(current_tag)
    try:
        desired_rank = _rank(desired_tag)
    except ValueError as error:
        raise ValueError(f'failed to parse tag "{desired_tag}" as a semantic version: {error}') from None
    try:
        current_rank = _rank(current_tag)
    except ValueError as error:
        raise ValueError(
            f'failed comparing the current etcd version "{current}" to the desired one "{desired}": {error}'
        ) from None
    if desired_rank >= current_rank:
        return None
    return (
        f'the desired etcd version "{desired}" is older than the currently installed "{current}". Skipping etcd upgrade'
    )
