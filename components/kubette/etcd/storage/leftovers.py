"""Deletes the temporary files that a killed etcd has left, whether it was ours or upstream's.

Upstream deletes every file of the snapshot directory that begins with `tmp` or `db.tmp`. Our patterns are exact,
because a user may keep copies there.
"""

import re
from pathlib import Path

from kubette.component_base import logs
from kubette.etcd.storage.disk import Disk

log = logs.logger(__name__)

_OF_SNAP_DIRECTORY = re.compile(
    r"""
    \.[0-9a-f]{16}-[0-9a-f]{16}\.snap\.tmp  # our .snap file
    | db\.tmp                               # our database
    | db\.tmp\.[0-9]+                       # upstream's defragmentation
    | tmp[0-9]+                             # a snapshot that upstream was receiving
    """,
    re.VERBOSE,
)
_OF_WAL_DIRECTORY = re.compile(r"[01]\.tmp")  # the next segment


def remove(snap_directory: Path, wal_directory: Path, disk: Disk) -> None:
    """Delete the leftovers. The caller must hold the locks, or another process could still be writing them."""
    for directory, pattern in ((snap_directory, _OF_SNAP_DIRECTORY), (wal_directory, _OF_WAL_DIRECTORY)):
        for name in filter(pattern.fullmatch, disk.names(directory)):
            try:
                disk.remove(directory / name)
            except OSError as error:  # The member can run all the same.
                log.warning("Failed to remove a temporary file", path=str(directory / name), err=error)
