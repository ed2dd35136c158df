"""Pure: reads from an API server's log who is stale after a restore of etcd (kube_apiserver/storage/staleness.py)."""

import re
from collections.abc import Sequence
from typing import NamedTuple

_REPORT = re.compile(
    r'"Kept stale (?:caches|watches) after a restore of etcd" etcdRevision=(\d+) seenRevision=(\d+)'
    r'(?: clients="([^"]*)")?'
)
_ENDINGS = ('"Found nothing stale any more"', '"Serving securely"')


class Staleness(NamedTuple):
    """One report of an API server. If it names no clients, the server's own caches are stale."""

    etcd_revision: int
    seen_revision: int
    clients: tuple[str, ...]


def in_log(lines: Sequence[str]) -> Staleness | None:
    """Return the last report, unless it has been withdrawn or the server has restarted since."""
    for line in reversed(lines):
        if found := _REPORT.search(line):
            return Staleness(int(found[1]), int(found[2]), tuple(found[3].split(", ")) if found[3] else ())
        if any(ending in line for ending in _ENDINGS):
            break
    return None
