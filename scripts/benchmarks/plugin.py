"""How long a test waits for `kubette_cluster()`: the first ever, one that boots a prepared state, and one whose cluster
has booted during the test before.
"""

import os
import subprocess
import sys
import tempfile
from pathlib import Path

from benchmarks import checkouts

TEST_S = 10.0
FIRST = checkouts.Figure("the first cluster of its shape", "s")
PREPARED = checkouts.Figure("a prepared state to boot", "s", share=0.6)
AHEAD = checkouts.Figure(f"one that booted ahead, during a test of {TEST_S:.0f} s", "s")
TESTS = """
import pathlib, time, pytest

@pytest.mark.parametrize("number", range({count}))
def test_wait(kubette_cluster, number):
    began = time.monotonic()
    kubette_cluster()
    with open("waits", "a") as waits:
        print(time.monotonic() - began, file=waits)
    time.sleep({test_s})
"""


def waits(programs: Path, folder: Path, count: int, test_s: float, boots_ahead: bool) -> list[float]:
    (folder / "pytest.ini").write_text(f"[pytest]\nkubette_boot_ahead = {boots_ahead}\n")
    (folder / "test_wait.py").write_text(TESTS.format(count=count, test_s=test_s))
    (folder / "waits").write_text("")
    environment = {**os.environ, "KUBETTE_HOME": str(folder / "home"), "KUBETTE_OFFLINE": "true"}
    done = subprocess.run(
        [programs / "python", "-B", "-m", "pytest", "-q"],
        cwd=folder,
        env=environment,
        capture_output=True,
        text=True,
        check=False,
    )
    if done.returncode:
        sys.exit(f"pytest failed:\n{done.stdout}{done.stderr}")
    return [float(line) for line in (folder / "waits").read_text().split()]


def measure(quick: bool, other: Path | None) -> bool:
    count = 1 if quick else 5
    print(f"1 control plane, no worker, {os.cpu_count()} cores; medians of {count}\n", flush=True)
    sides = []
    for programs in checkouts.programs(other, "--dev"):
        with tempfile.TemporaryDirectory(prefix="kubette-bench-") as folder:
            first, *booted = waits(programs, Path(folder), 1 + count, 0.0, boots_ahead=False)
            _, *ahead = waits(programs, Path(folder), 1 + count, TEST_S, boots_ahead=True)
        sides.append({FIRST: [first], PREPARED: booted, AHEAD: ahead})
    return checkouts.show(sides)
