"""The kernel judges what a power cut must leave: ext4 is shut down by force after the same operations as ours.

ext4 is mounted with `dioread_lock`, because a renamed file is otherwise sometimes left full of zeros. To count the
verdicts, run `python -m harness.faults.power_cuts 0 2000` as root in tests/.

The operations are random. A failure prints its sequence, shortened as far as possible.
"""

import functools
import multiprocessing
import subprocess
import sys
from pathlib import Path

import pytest

from harness.faults.power_cuts import comparison
from harness.samples import unsynced_cases
from harness.session import rotation

pytestmark = [
    pytest.mark.root,
    pytest.mark.needs("mkfs.ext4"),
    pytest.mark.skipif(not Path("/dev/loop-control").exists(), reason="this computer has no loop devices"),
]
SEQUENCES = 2000
SAMPLE = 20


def in_child(work):
    """Run in a process of its own, whose files and mounts end with it."""
    process = multiprocessing.get_context("fork").Process(target=work)
    process.start()
    process.join()
    assert process.exitcode == 0


def check_cases():
    with comparison.bench() as bench:
        for name, (_, left) in unsynced_cases.CASES.items():
            play = functools.partial(unsynced_cases.play, Path(), name)
            bench.cut_ours(unsynced_cases.prepare, play)
            with bench.on_ext4(unsynced_cases.prepare) as folder:
                in_child(lambda play=play: (play(), bench.reference.cut_power()))
            assert unsynced_cases.outcome(folder) == left, f"ext4 in {name}"
            assert unsynced_cases.outcome(bench.folder) == left, f"the fault in {name}"


def test_ext4_and_the_fault_leave_what_each_case_says():
    in_child(check_cases)


@pytest.mark.timeout(3600)
@pytest.mark.parametrize("count", [SAMPLE, pytest.param(SEQUENCES, marks=pytest.mark.long)])
def test_ext4_can_reach_what_the_fault_leaves_after_random_operations(count):
    first = rotation.seed() * count % SEQUENCES
    command = [sys.executable, "-m", comparison.__package__, str(first), str(count)]
    done = subprocess.run(command, cwd=Path(__file__).parents[2], capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
