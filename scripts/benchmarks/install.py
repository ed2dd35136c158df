"""Times a new user's first `scripts/up`: in a fresh copy of a checkout, with empty caches, until the cluster is up."""

import os
import shutil
import subprocess
import tempfile
import time
from collections import defaultdict
from pathlib import Path

from benchmarks import checkouts, startup
from benchmarks.table import Row

ROOT = Path(__file__).parents[2]
ROUNDS = 3
# A clone has nothing that an installation or a test has left, and an installation reads no hidden file.
_LEFT_OUT = (".*", "__pycache__", "*.egg-info", "node_modules")

FIRST_UP = Row("the first scripts/up", "s")
FIRST_UP_CPU = Row("its CPU time", "s")
LATER_INSTALL = Row("scripts/install with nothing to do", "s")


def _timed(script: Path, environment: dict[str, str]) -> float:
    began = time.monotonic()
    done = subprocess.run([script], env=environment, capture_output=True, text=True, check=False)
    if done.returncode:
        raise SystemExit(f"scripts/{script.name} failed:\n{done.stderr}")
    return time.monotonic() - began


def _first_start(checkout: Path, place: Path) -> dict[Row, float]:
    clone = shutil.copytree(checkout, place / "clone", symlinks=True, ignore=shutil.ignore_patterns(*_LEFT_OUT))
    # The home directory stays, because it may have pip's settings.
    environment = os.environ | {
        "XDG_CACHE_HOME": str(place / "cache"),
        "PIP_CACHE_DIR": str(place / "cache/pip"),
        "KUBETTE_HOME": str(place / "clusters"),
        "KUBECONFIG": str(place / "kubeconfig"),
    }
    os.sync()  # Otherwise this start would share the disk with the files of the last one.
    try:
        busy_s = startup.busy_time_s()
        figures = {FIRST_UP: _timed(clone / "scripts/up", environment)}
        figures[FIRST_UP_CPU] = startup.busy_time_s() - busy_s
    finally:
        if (place / "clusters").exists():
            command = [clone / ".venv/bin/kubette", "down", "--purge"]
            subprocess.run(command, env=environment, capture_output=True, check=False)
    figures[LATER_INSTALL] = _timed(clone / "scripts/install", environment)
    return figures


def measure(quick: bool, other: Path | None) -> None:
    measured = [ROOT, checkouts.checked(other)] if other else [ROOT]
    rounds = 1 if quick else ROUNDS
    print(f"Fresh clones with empty caches on {os.cpu_count()} cores; the times are medians of {rounds}\n", flush=True)
    sides: list[dict[Row, list[float]]] = [defaultdict(list) for _ in measured]
    for _ in range(rounds):
        for checkout, seen in zip(measured, sides, strict=True):
            with tempfile.TemporaryDirectory(prefix="kubette-bench-") as place:
                for figure, value in _first_start(checkout, Path(place)).items():
                    seen[figure].append(value)
    checkouts.show(sides)
