"""Pure: the jobs that units have. `job_queue.py` adds, runs and removes them, and the other parts only read them."""

from collections.abc import Callable
from dataclasses import dataclass, field


@dataclass(slots=True, eq=False)
class Job:
    """A job changes one unit. Its `outcome` is done, failed, assert, dependency, canceled, skipped or timeout."""

    unit: str
    type: str
    automatic: bool = False
    waits: set["Job"] = field(default_factory=set)
    needed_by: list["Job"] = field(default_factory=list)
    running: bool = False
    stopping: bool = False  # a restart is in its first half
    outcome: str = ""
    finished: list[Callable[[], None]] = field(default_factory=list)


class Jobs(dict[str, Job]):
    """The unfinished jobs, by the names of their units."""

    def will_start_again(self, name: str) -> bool:
        """Return whether the unit's stop is the first half of a restart."""
        return name in self and self[name].stopping
