"""Pure: caches the results of functions by the JSON of a part of an object.

The replicas of a workload have the same resources, ports and variables, and nearly all pods have the same tolerations
and token volume. orjson writes such a part many times faster than Python can walk it.
"""

import functools
from collections.abc import Callable, Hashable
from typing import Any, TypeVar, cast

import orjson

from kubette.apimachinery.field_errors import Errors

_Function = TypeVar("_Function", bound=Callable[..., bool | bytes | str])
_Rule = TypeVar("_Rule", bound=Callable[..., Errors])

# Each function's cache has these limits. A full cache starts again, and a larger part is not cached.
_PARTS_MAX = 128
_PART_BYTES_MAX = 4096
# A cache that pauses is left out for so many calls after so many misses in a row.
_PAUSE_CALLS = 256
_MISSES_MAX = 16


def cached(function: _Function, *, pauses: bool = False) -> _Function:
    """Cache a pure function. Its first argument is the part, and any others are positional and hashable.

    With `pauses`, the cache is mostly left out while no part repeats. That suits a function so cheap that a miss adds
    much to its time.
    """
    results: dict[tuple[str, tuple[Hashable, ...]], object] = {}
    misses = 0  # in a row; the calls of a pause count too

    def call(part: object, *more: Hashable) -> object:
        nonlocal misses
        if pauses:
            misses = (misses + 1) % (_MISSES_MAX + _PAUSE_CALLS)
            if misses > _MISSES_MAX:
                return function(part, *more)
        try:
            text = orjson.dumps(part)
        except orjson.JSONEncodeError:
            return function(part, *more)
        if len(text) > _PART_BYTES_MAX:
            return function(part, *more)
        key = (text.decode(), more)  # orjson's bytes would keep its whole buffer of 4 KB or more.
        result = results.get(key)
        if result is None:
            if len(results) >= _PARTS_MAX:
                results.clear()
            result = results[key] = function(part, *more)
        else:
            misses = 0
        return result

    return cast(_Function, call)


def skips_known_valid(rule: _Rule) -> _Rule:
    """Skip a pure rule of validation for a part that has already passed it. The arguments are as for `cached`."""
    # Errors are not cached, because they refer to the values of their own object.
    is_valid: Callable[..., bool] = cached(lambda *arguments: not rule(*arguments))

    @functools.wraps(rule)
    def check(*arguments: Any, **named: Any) -> Errors:
        return [] if not named and is_valid(*arguments) else rule(*arguments, **named)

    return cast(_Rule, check)
