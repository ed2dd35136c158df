"""When to stop waiting for a cluster that has worked before. If it is broken, its user wants the prompt back.

A wait has stalled when nothing that it waits for has happened within the limit. Time in which a component is working
counts for little (`stdx.patience`), so a slow computer is not taken for a broken cluster. The user's pods do not count
as components, because a busy one would prolong every wait.
"""

import contextlib
from pathlib import Path

from kubette.component_base.installation import foreign_program
from kubette.machines import client, layout, spec
from kubette.machines.isolation import processes
from kubette.stdx import patience

# A component that starts before the one that it needs may exit twice, and its back-offs take 10 and 20 seconds.
LIMIT_S = 45.0
# Upstream's clients back off for up to 30 seconds more.
FOREIGN_LIMIT_S = 90.0
_STREAK_MIN = 3
_LOOKS_PER_SEARCH = 3  # A search reads all of /proc.
_COMM_BYTES_MAX = 15
_NAMES = {name[:_COMM_BYTES_MAX] for name in (*foreign_program.COMPONENTS, "containerd")}


def limit_s(cluster: spec.Cluster) -> float:
    return FOREIGN_LIMIT_S if cluster.foreign_programs else LIMIT_S


def components(cluster_dir: layout.Layout) -> patience.Processes:
    """Return a function that lists the processes whose work prolongs a wait. Call it about once a second."""
    with client.Control(cluster_dir) as control:
        return _Busy(list(control.init_pids().values())).look


class _Busy:
    """Finds the components that work without a break, as one that is starting does.

    On a busy computer an idle component, too, spends much time in the queue for a processor. But it is seldom there at
    several looks in a row.
    """

    def __init__(self, init_pids: list[int]) -> None:
        self._init_pids = init_pids
        self._looks = 0
        self._components: list[int] = []
        self._streaks: dict[int, int] = {}

    def look(self) -> list[int]:
        if self._looks % _LOOKS_PER_SEARCH == 0:
            inside = [pid for init in self._init_pids for pid in processes.of_machine(init)]
            self._components = self._init_pids + list(filter(_is_component, inside))
        self._looks += 1
        working = filter(patience.is_working, self._components)
        self._streaks = {pid: self._streaks.get(pid, 0) + 1 for pid in working}
        return [pid for pid, streak in self._streaks.items() if streak >= _STREAK_MIN]


def deadline(cluster_dir: layout.Layout) -> patience.Deadline:
    """Return the limit of one wait. It needs no event loop."""
    return patience.Deadline(limit_s(cluster_dir.load()), components(cluster_dir))


def _is_component(pid: int) -> bool:
    with contextlib.suppress(OSError):
        return Path(f"/proc/{pid}/comm").read_text(errors="replace").strip() in _NAMES
    return False
