"""The four rehearsals of a generated cluster, beside `kubette up --from` of the same snapshot.

Each node has 25 pods, and each Deployment has ten of them and a budget. The night drains every node, one at a time.
A time counts until the command returns, and the memory is the most that its largest process has held.
"""

import os
import subprocess
import tempfile
import time
from pathlib import Path

from benchmarks import checkouts, generated_cluster, table
from benchmarks.startup import new_home


def _rehearsal(programs: Path, *words: str) -> tuple[float, float]:
    """Return the seconds and the megabytes."""
    began = time.monotonic()
    command = [programs / "kubette", "rehearse", *words]
    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True) as process:
        assert process.stdout is not None
        output = process.stdout.read()
        usage = os.wait4(process.pid, 0)[2]
    if "\nRead " not in output:
        raise SystemExit(f"kubette rehearse {words[0]} failed:\n{output}")
    return time.monotonic() - began, usage.ru_maxrss / 1024


def _measure_size(programs: Path, snapshot: Path) -> None:
    with new_home(programs) as kubette:
        began = time.monotonic()
        kubette("up", "--api-port=0", f"--from={snapshot}")
        up_s = time.monotonic() - began
    rows = [["", "time", "÷ up --from", "memory"], ["up --from", table.shown(up_s, "s"), "1.00", "-"]]
    jobs = {
        "upgrade": ["upgrade", "--to=1.38"],
        "restore": ["restore"],
        "restore --over": ["restore", f"--over={snapshot}"],
        "outage of each zone": ["outage"],
        "drain of every node": ["drain"],
    }
    for title, words in jobs.items():
        seconds, megabytes = _rehearsal(programs, *words, f"--from={snapshot}")
        rows.append([title, table.shown(seconds, "s"), f"{seconds / up_s:.2f}", table.shown(megabytes, "MB")])
    table.show(rows)


def measure(quick: bool, big: bool) -> None:
    (programs,) = checkouts.programs(None)
    small, large = (3, 6) if quick else (30, 200)
    with tempfile.TemporaryDirectory(prefix="kubette-bench-") as folder:
        snapshot = Path(folder, "snapshot.db")
        for nodes in (small, large) if big else (small,):
            generated_cluster.write_snapshot(snapshot, nodes)
            print(f"\n{nodes:,} nodes and {nodes * generated_cluster.PODS_PER_NODE:,} pods\n", flush=True)
            _measure_size(programs, snapshot)
