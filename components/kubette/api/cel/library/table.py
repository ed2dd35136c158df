"""Pure: which release has which functions."""

from collections.abc import Mapping
from functools import cache

from kubette.api.cel.library import (
    addresses,
    authorizer,
    formats,
    interpolation,
    lists,
    quantities,
    semver,
    standard,
    strings,
    times,
    urls,
)
from kubette.api.cel.library.overload import Overload

_SINCE = (
    (
        0,
        standard.OVERLOADS
        + times.OVERLOADS
        + strings.OVERLOADS
        + interpolation.OVERLOADS
        + lists.OVERLOADS
        + urls.OVERLOADS,
    ),
    (27, authorizer.OVERLOADS),
    (28, quantities.OVERLOADS),
    (30, addresses.OVERLOADS),
    (31, formats.OVERLOADS + authorizer.SELECTORS),
    (33, semver.OVERLOADS),
    (34, lists.EXTENSION),
    (37, lists.INCLUDES),
    (38, addresses.MASKS),
)


@cache
def functions(minor: int, has_patches: bool) -> Mapping[str, list[Overload]]:
    found: dict[str, list[Overload]] = {}
    for one in [one for since, overloads in _SINCE if since <= minor for one in overloads] + (
        strings.JSON_PATCH if has_patches else []
    ):
        found.setdefault(one.function, []).append(one)
    return found
