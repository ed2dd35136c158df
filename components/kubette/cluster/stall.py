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
_COMM_BYTES_MAX = 15
_NAMES = {name[:_COMM_BYTES_MAX] for name in (*foreign_program.COMPONENTS, "containerd")}


def limit_s(cluster: spec.Cluster) -> float:
    return FOREIGN_LIMIT_S if cluster.foreign_programs else LIMIT_S


def components(cluster_dir: layout.Layout) -> patience.Processes:
    """Return a function that lists the processes whose work prolongs a wait."""
    with client.Control(cluster_dir) as control:
        init_pids = list(control.init_pids().values())

    def listed() -> list[int]:
        return [pid for init in init_pids for pid in processes.of_machine(init) if pid == init or _is_component(pid)]

    return listed


def deadline(cluster_dir: layout.Layout) -> patience.Deadline:
    """Return the limit of one wait. It needs no event loop."""
    return patience.Deadline(limit_s(cluster_dir.load()), components(cluster_dir))


def _is_component(pid: int) -> bool:
    with contextlib.suppress(OSError):
        return Path(f"/proc/{pid}/comm").read_text(errors="replace").strip() in _NAMES
    return False
