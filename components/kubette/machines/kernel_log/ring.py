"""Pure: the newest records of a machine's kernel log, and what a write to /dev/kmsg adds to them.

A position counts the bytes of all records since the boot. The kernel handles lseek(2) on a FUSE file itself, so this
makes a seek to the file's end skip the present records, as it does on the real device.
"""

import bisect
import re

from kubette.stdx import kmsg

BYTES_MAX = 256 << 10
WRITE_BYTES_MAX = 1024
_DEFAULT_LEVEL = 4
_PRIORITY = re.compile(rb"<(\d+)>")


def parse_write(data: bytes) -> tuple[int, int, bytes]:
    """Return the facility, the level and the text of a line that a program has written."""
    text = data.partition(b"\0")[0].removesuffix(b"\n")
    prefix = _PRIORITY.match(text)
    if prefix is None:
        return kmsg.USER, _DEFAULT_LEVEL, text
    facility, level = divmod(int(prefix[1]), 8)
    return facility & 0xFF, level, text[prefix.end() :]


class Ring:
    """Keeps records in their encoded form, and drops the oldest beyond BYTES_MAX."""

    def __init__(self) -> None:
        self.end = 0
        self._count = 0
        self._positions: list[int] = []
        self._records: list[bytes] = []

    @property
    def start(self) -> int:
        """The position of the oldest record that is left."""
        return self._positions[0] if self._positions else self.end

    def append(self, facility: int, level: int, time_us: int, text: bytes) -> None:
        record = kmsg.encode(kmsg.Record(facility, level, self._count, time_us, text))
        self._positions.append(self.end)
        self._records.append(record)
        self._count += 1
        self.end += len(record)
        dropped = bisect.bisect_left(self._positions, self.end - BYTES_MAX)
        del self._positions[:dropped]
        del self._records[:dropped]

    def read(self, position: int) -> tuple[bytes, int] | None:
        """Return the first record from this position on, and the position after it."""
        index = bisect.bisect_left(self._positions, position)
        if index == len(self._records):
            return None
        return self._records[index], self._positions[index] + len(self._records[index])
