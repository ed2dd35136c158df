"""PID 1 of a machine, the counterpart of systemd.

PID 1 reads `unit_files/`, tracks `units/`, starts processes in `execution/` and stores their `output/`. `commands/` has
`systemctl`, `journalctl` and `service`.

Each part owns its state: `units/unit_table.py` has the units, `job_queue.py` their jobs, `children.py` the processes,
and `units/shutdown.py` the time that is left. `manager.py` connects them. No part knows the manager, and events reach
it through callbacks. The layers are listed in pyproject.toml.

A pure table holds a unit's state transitions (`units/unit_state.py`), and a pure planner decides which units a start
pulls in (`units/unit_graph.py`). init finds a unit's processes by their cgroup. Where it may not create cgroups, it
uses their ancestry, their session and a marker in their environment.
"""
