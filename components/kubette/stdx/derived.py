"""Pure: the one way for a process to forget what it has derived from the past.

A rollback restores the API's objects while the programs keep running. Whatever they have concluded from the objects
of the discarded time would reach the next test: cached answers, back-offs, rate limits, expectations. Such state is a
`Dict` or a `Set` of this module, or its owner calls `register`. `forget` resets all of it, and `component_base.run`
calls that whenever a rollback asks for it. Upstream has no counterpart.

`forget` may come at any `await`, so the owner must work without the state, as it does after a restart. State that
follows a watch or describes something that exists, such as an informer's store or an open socket, is not derived.

The registry belongs to the process, because passing it to every cache would let one be missed.
"""

import collections
import weakref
from collections.abc import Callable
from typing import TypeVar

K = TypeVar("K")
V = TypeVar("V")

_Reset = weakref.WeakMethod[Callable[[], None]]
_resets: dict[object, _Reset] = {}


def register(reset: Callable[[], None]) -> None:
    """Let `forget` call this bound method for as long as its object lives. The method must not write to the API."""
    key = object()
    _resets[key] = _Reset(reset, lambda _: _resets.pop(key, None))


def forget() -> None:
    for reference in list(_resets.values()):
        if (reset := reference()) is not None:
            reset()


class Dict(collections.OrderedDict[K, V]):
    """A dict that `forget` empties."""

    def __init__(self) -> None:
        super().__init__()
        register(self._forget)

    def _forget(self) -> None:
        self.clear()


class Set(set[K]):
    """A set that `forget` empties."""

    def __init__(self) -> None:
        super().__init__()
        register(self._forget)

    def _forget(self) -> None:
        self.clear()
