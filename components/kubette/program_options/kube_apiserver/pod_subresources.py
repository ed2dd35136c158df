"""Pure: `--disable-pod-subresources`. What it names is neither served nor discovered."""

from collections.abc import Collection, Iterator
from dataclasses import replace

from kubette.api.kinds import KINDS, Kind

_REQUIRED = ("binding", "status")
_OPTIONAL = ("attach", "dynamic", "ephemeralcontainers", "eviction", "exec", "log", "portforward", "proxy", "resize")


def problems(disabled: Collection[str]) -> Iterator[str]:
    flag = "--disable-pod-subresources"
    for name in disabled:
        if name in _REQUIRED:
            yield f'{flag}: pod subresource "{name}" is required for core pod lifecycle and cannot be disabled'
        elif name not in _OPTIONAL:
            yield f'{flag}: unknown pod subresource "{name}", valid values are: {", ".join(_OPTIONAL)}'


def kinds_without(disabled: Collection[str]) -> Iterator[Kind]:
    """Yield all built-in kinds, with a Pod that lacks these subresources."""
    for kind in KINDS:
        if kind.kind == "Pod":
            yield replace(kind, subresources=tuple(one for one in kind.subresources if one.name not in disabled))
        else:
            yield kind
