"""Every command that changes a cluster, followed at once by a power cut of its machines or of the host.

That host's disk is a loop device. What the command has done must still be there.
"""

import contextlib
import random
import tempfile
from pathlib import Path

import pytest

from harness.faults.interruptions import Desk
from harness.faults.power_cuts.commands import EXAMPLES, WITH_RUNNING_MACHINES, DeskOnExt4, PowerTrial
from harness.session import rotation


def sample_of(kinds):
    """Return all kinds, of which only one runs without --long."""
    chosen = random.Random(rotation.seed()).choice(kinds)
    return [pytest.param(chosen, id="sample"), *(pytest.param(kind, marks=pytest.mark.long) for kind in kinds)]


@contextlib.contextmanager
def trial_of(kind, desk_class):
    with (
        tempfile.TemporaryDirectory(prefix="kubette-power-", ignore_cleanup_errors=True) as directory,
        contextlib.closing(desk_class(Path(directory))) as desk,
    ):
        desk.furnish()
        yield PowerTrial(desk, EXAMPLES[kind])


@pytest.mark.batch
@pytest.mark.timeout(900)
@pytest.mark.parametrize("kind", sample_of(WITH_RUNNING_MACHINES))
def test_a_command_stays_done_when_the_machines_lose_power(kind):
    with trial_of(kind, Desk) as trial:
        trial.cut_machines()


@pytest.mark.root
@pytest.mark.needs("mkfs.ext4")
@pytest.mark.skipif(not Path("/dev/loop-control").exists(), reason="this computer has no loop devices")
@pytest.mark.batch
@pytest.mark.timeout(900)
@pytest.mark.parametrize("kind", sample_of(list(EXAMPLES)))
def test_a_command_stays_done_when_the_host_loses_power(kind):
    with trial_of(kind, DeskOnExt4) as trial:
        trial.cut_host()
