"""Reads /proc/PID/stat (proc_pid_stat(5)). No other module may parse that file.

A process's name stands in the middle of the line, and may hold any byte, such as a parenthesis or half of a character.
The launcher imports this module, so it must import no large library.
"""

import os

TICKS_PER_S = os.sysconf("SC_CLK_TCK")
_LINE_BYTES_MAX = 4096
_STATE = 3  # This is the number of the first field after the name.


class Stat:
    """Holds the line of one process or thread. Scans read thousands, so a field is converted only when it is used."""

    __slots__ = ("_fields", "_head")

    def __init__(self, line: bytes) -> None:
        self._head, _, rest = line.rpartition(b")")
        self._fields = rest.split()

    def field(self, number: int) -> int:
        """Return a numeric field by its number in the manual page."""
        return int(self._fields[number - _STATE])

    @property
    def name(self) -> str:
        return self._head.partition(b"(")[2].decode(errors="replace")

    @property
    def state(self) -> str:
        """The letter that `ps` shows."""
        return self._fields[0].decode()

    @property
    def has_ended(self) -> bool:
        """Whether the process only waits to be reaped."""
        return self.state in "ZX"

    @property
    def is_stopped(self) -> bool:
        """Whether a signal or a tracer has stopped the process."""
        return self.state in "Tt"

    @property
    def is_working(self) -> bool:
        """Whether the process runs, or waits for a processor or a disk."""
        return self.state in "RD"

    @property
    def parent(self) -> int:
        return self.field(4)

    @property
    def session(self) -> int:
        return self.field(6)

    @property
    def has_terminal(self) -> bool:
        return self.field(7) != 0

    @property
    def is_in_foreground(self) -> bool:
        """Whether the process's group may read from its terminal."""
        return self.field(5) == self.field(8)

    @property
    def own_ticks(self) -> int:
        return self.field(14) + self.field(15)

    @property
    def children_ticks(self) -> int:
        """The CPU time of the children that have exited, and that the process has waited for."""
        return self.field(16) + self.field(17)

    @property
    def nice(self) -> int:
        return self.field(19)

    @property
    def threads(self) -> int:
        return self.field(20)

    @property
    def started(self) -> int:
        """The ticks from the reader's boot to the start. With the ID, they tell a process from any later one."""
        return self.field(22)

    @property
    def scheduling_policy(self) -> int:
        return self.field(41)


def read(pid: int | str, proc: str = "/proc") -> Stat | None:
    """Return a process's line, or None if the process is gone. `proc` may also be a directory of threads."""
    try:
        fd = os.open(f"{proc}/{pid}/stat", os.O_RDONLY)
        try:
            line = os.read(fd, _LINE_BYTES_MAX)
        finally:
            os.close(fd)
    except OSError:
        return None
    return Stat(line) if line else None


def read_living(pid: int | str, proc: str = "/proc") -> Stat | None:
    """Like `read`, but a process that only waits to be reaped counts as gone."""
    found = read(pid, proc)
    return None if found is None or found.has_ended else found
