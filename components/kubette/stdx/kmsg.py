"""Pure: the records of /dev/kmsg (Linux's Documentation/ABI/testing/dev-kmsg).

On a machine, that path is a file of the machine's own log and no device (`machines/kernel_log/`).
"""

import re
from typing import NamedTuple

PATH = "/dev/kmsg"
RECORD_BYTES_MAX = 8192
KERNEL = 0
USER = 1
MISSING = "This machine has no kernel log for dmesg, because kubette cannot use /dev/fuse on its host."

_RECORD = re.compile(rb"(\d+),(\d+),(\d+),[^;]*;(.*)")
_UNPRINTABLE = re.compile(rb"[^ -\[\]-~]")
_ESCAPE = re.compile(rb"\\x([0-9a-f]{2})")


class Record(NamedTuple):
    """One message of the log. Its time counts from the boot."""

    facility: int
    level: int
    sequence: int
    time_us: int
    text: bytes


def encode(record: Record) -> bytes:
    text = _UNPRINTABLE.sub(lambda found: b"\\x%02x" % found[0][0], record.text)
    return b"%d,%d,%d,-;%s\n" % (record.facility * 8 + record.level, record.sequence, record.time_us, text)


def decode(data: bytes) -> Record | None:
    """Return the record that one read has returned, without the lines of details that may follow it."""
    found = _RECORD.match(data)
    if found is None:
        return None
    facility, level = divmod(int(found[1]), 8)
    text = _ESCAPE.sub(lambda escape: bytes([int(escape[1], 16)]), found[4])
    return Record(facility, level, int(found[2]), int(found[3]), text)
