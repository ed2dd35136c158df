"""How long a test waits for `kubette_cluster()`: the first ever, one that boots a prepared state, and one whose cluster
has booted during the test before.
"""

import os
import statistics
import subprocess
import sys
import tempfile
from pathlib import Path

from benchmarks import table

TARGET_S = 2.0
TEST_S = 10.0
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


def waits(folder: Path, count: int, test_s: float, boots_ahead: bool) -> list[float]:
    (folder / "pytest.ini").write_text(f"[pytest]\nkubette_boot_ahead = {boots_ahead}\n")
    (folder / "test_wait.py").write_text(TESTS.format(count=count, test_s=test_s))
    (folder / "waits").write_text("")
    environment = {**os.environ, "KUBETTE_HOME": str(folder / "home"), "KUBETTE_OFFLINE": "true"}
    done = subprocess.run(
        [sys.executable, "-B", "-m", "pytest", "-q"],
        cwd=folder,
        env=environment,
        capture_output=True,
        text=True,
        check=False,
    )
    if done.returncode:
        sys.exit(f"pytest failed:\n{done.stdout}{done.stderr}")
    return [float(line) for line in (folder / "waits").read_text().split()]


def measure(quick: bool) -> bool:
    count = 1 if quick else 5
    print(
        f"1 control plane, no worker, {os.cpu_count()} cores; load average {os.getloadavg()[0]:.1f} before the start",
        flush=True,
    )
    with tempfile.TemporaryDirectory(prefix="kubette-bench-") as folder:
        first, *booted = waits(Path(folder), 1 + count, 0.0, boots_ahead=False)
        _, *ahead = waits(Path(folder), 1 + count, TEST_S, boots_ahead=True)
    lines = [
        ["a test waits for", "tests", "median", "longest", "target", ""],
        ["the first cluster of its shape", "1", table.shown(first, "s"), "", "", ""],
    ]
    for title, values in (
        ("a prepared state to boot", booted),
        (f"one that booted ahead, during a test of {TEST_S:.0f} s", ahead),
    ):
        median = statistics.median(values)
        verdict = "met" if median <= TARGET_S else "MISSED"
        lines.append(
            [title, str(count), table.shown(median, "s"), table.shown(max(values), "s"), f"{TARGET_S:g} s", verdict]
        )
    table.show(lines)
    return all(line[-1] != "MISSED" for line in lines)
