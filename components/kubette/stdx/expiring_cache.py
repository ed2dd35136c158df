"""Pure: a cache of limited size whose entries expire."""

from collections.abc import Hashable
from typing import Generic, TypeVar

from kubette.stdx import derived

V = TypeVar("V")


class ExpiringCache(Generic[V]):
    """A cache whose entries expire. When it is full, the oldest entry is evicted."""

    def __init__(self, size_max: int) -> None:
        self._size_max = size_max
        self._entries = derived.Dict[Hashable, tuple[V, float]]()

    def get(self, key: Hashable, now: float) -> V | None:
        entry = self._entries.get(key)
        if entry is None:
            return None
        value, expiry = entry
        if now >= expiry:
            del self._entries[key]
            return None
        return value

    def put(self, key: Hashable, value: V, now: float, ttl_s: float) -> None:
        self._entries.pop(key, None)
        if ttl_s <= 0:
            return
        if len(self._entries) >= self._size_max:
            del self._entries[next(iter(self._entries))]
        self._entries[key] = (value, now + ttl_s)
