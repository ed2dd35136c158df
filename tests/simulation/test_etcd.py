"""Whole etcds under simulated faults: the invariants of Raft, keys, watches and leases after every step of every
schedule, and histories that are linearizable.
"""

import os
import subprocess
import sys
from pathlib import Path

import pytest

from simulation.etcd_cluster import FIRST_SEED_WITH_COMMITS, FIRST_SEED_WITH_REPLAYS, simulate_etcd

ROOT = Path(__file__).parents[2]
SCHEDULES = 2000  # scripts/simulate runs more, and replays one.
FEW = 5
BLOCKS = [range(start, start + 100) for start in range(0, SCHEDULES, 100)]


@pytest.mark.slow
def test_the_first_schedules_break_no_invariant() -> None:
    for seed in range(FEW):
        simulate_etcd(seed)
        simulate_etcd(FIRST_SEED_WITH_COMMITS + seed)
        simulate_etcd(FIRST_SEED_WITH_REPLAYS + seed)


@pytest.mark.slow
@pytest.mark.more
def test_no_schedule_with_old_messages_breaks_an_invariant() -> None:
    for seed in range(FEW, 50):
        simulate_etcd(FIRST_SEED_WITH_REPLAYS + seed)


@pytest.mark.slow
@pytest.mark.more
@pytest.mark.batch
@pytest.mark.parametrize("block", BLOCKS, ids=lambda block: str(block.start))
def test_no_schedule_breaks_an_invariant(block: range) -> None:
    for seed in block:
        simulate_etcd(seed)


@pytest.mark.slow
@pytest.mark.more
def test_a_seed_replays_bit_for_bit_in_another_process() -> None:
    """Whatever a process's hashes are: order comes from the seed alone."""
    replayed = [
        subprocess.run(
            [sys.executable, str(ROOT / "scripts" / "simulate"), "2"],
            env={**os.environ, "PYTHONHASHSEED": str(hashing)},
            capture_output=True,
            text=True,
            check=True,
        ).stdout
        for hashing in (1, 2)
    ]
    assert replayed[0] == replayed[1] == "\n".join(simulate_etcd(2).trace) + "\n"
