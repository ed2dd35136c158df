"""Pure: parses a process's mount table, as proc_pid_mountinfo(5) describes it.

The kernel escapes only a few ASCII characters. All other bytes of a path stand as they are, even those that Python
takes for the end of a line or for white space.
"""

from collections.abc import Iterator
from typing import NamedTuple


class Entry(NamedTuple):
    """Shows the directory `root` of a file system at `point`."""

    number: int
    device: str  # MAJOR:MINOR
    root: str
    point: str
    options: tuple[str, ...]
    kind: str
    source: str
    file_system_options: tuple[str, ...]  # All mounts of the file system share these.

    def is_below(self, directory: str) -> bool:
        return self.point != directory and self.point.startswith(directory.rstrip("/") + "/")


def parse(text: str) -> Iterator[Entry]:
    """Yield the mounts in the kernel's order, in which a later mount covers an earlier one."""
    for line in filter(None, text.split("\n")):
        own, _, of_file_system = line.partition(" - ")
        number, _, device, root, point, options, *_ = own.split(" ")
        kind, _, rest = of_file_system.partition(" ")
        source, _, shared = rest.partition(" ")
        yield Entry(
            int(number),
            device,
            unescaped(root),
            unescaped(point),
            tuple(options.split(",")),
            kind,
            unescaped(source),
            tuple(map(unescaped, shared.split(","))),
        )


def unescaped(field: str) -> str:
    """Decode the escapes, each of which is a backslash and three octal digits."""
    text, *parts = field.split("\\")
    for part in parts:
        digits = part[:3]
        if len(digits) == 3 and not digits.strip("01234567"):
            text += chr(int(digits, 8)) + part[3:]
        else:
            text += f"\\{part}"  # Some file systems escape nothing in their options.
    return text
