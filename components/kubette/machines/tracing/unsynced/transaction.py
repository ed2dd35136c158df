"""Pure: the inodes that ext4's running transaction has changed, which decides whether a sync commits it.

This follows `ext4_sync_file`. An fsync waits for the transaction that last changed its inode in any way. An fdatasync
waits only for one that created the inode, changed its size or gave it blocks. A directory's sync always commits.
"""

import dataclasses


@dataclasses.dataclass
class Transaction:
    """What has happened since the last commit. Each set holds inodes."""

    changed: set[int] = dataclasses.field(default_factory=set)
    reshaped: set[int] = dataclasses.field(default_factory=set)
    # Their data is on its way to the disk, or in the disk's own cache. A sync of any file empties that cache.
    being_written: set[int] = dataclasses.field(default_factory=set)

    def note(self, inode: int, reshapes: bool) -> None:
        self.changed.add(inode)
        if reshapes:
            self.reshaped.add(inode)

    def is_committed_by_sync(self, inode: int, only_data: bool) -> bool:
        # A file that is being written may have grown, and its size must not outlive the earlier names.
        if self.being_written - {inode}:
            return True
        return inode in (self.reshaped if only_data else self.changed)
