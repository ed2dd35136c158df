"""Pure: what a batch of entries counts towards the size limits."""

import operator
from collections.abc import Sequence

from kubette.raft.messages import ENTRY_OVERHEAD, Entry

_DATA = operator.attrgetter("data")


def total_size(entries: Sequence[Entry]) -> int:
    """Return the sum of `entry_size`, without a call for each entry."""
    return sum(map(len, map(_DATA, entries))) + ENTRY_OVERHEAD * len(entries)
