"""Every operation, cut short at every step by every fault, and then a command that a user would type next.

An operation is stopped before, during and after each step, by SIGKILL, by Ctrl-C and with a full disk. The next
command must either finish the operation or undo it completely.
"""

import contextlib
import itertools
import random
import tempfile
from pathlib import Path

import pytest

from harness.faults.cut_short import Cut
from harness.faults.interruptions import EXAMPLES, FAULTS, FOLLOW_UPS, Desk, Trial
from harness.processes import users
from harness.session import rotation
from kubette.cluster.operations.operation import KINDS

SEED = rotation.seed()
# Only root can mount a file system that is small enough to fill.
MARKED_FAULTS = [pytest.param(fault, marks=[pytest.mark.root] * (fault == "full-disk")) for fault in FAULTS]


@contextlib.contextmanager
def trial_of(kind, user=""):
    with contextlib.ExitStack() as stack:
        if user:
            stack.enter_context(users.temporary(user))
        directory = stack.enter_context(tempfile.TemporaryDirectory(prefix="kubette-cut-", ignore_cleanup_errors=True))
        desk = stack.enter_context(contextlib.closing(Desk(Path(directory), user)))
        desk.furnish()
        yield Trial(desk, EXAMPLES[kind])


def test_every_kind_of_operation_has_an_example():
    assert EXAMPLES.keys() == KINDS.keys(), (
        "list each subclass of Operation in KINDS in components/kubette/cluster/operations/operation.py, and put its "
        "command into EXAMPLES in tests/harness/faults/interruptions.py"
    )


@pytest.mark.parametrize("fault", MARKED_FAULTS)
@pytest.mark.batch
def test_a_sample_of_interruptions_leaves_the_state_before_or_after(fault):
    chance = random.Random(f"{SEED} {fault}")
    kind = chance.choice(list(KINDS))
    with trial_of(kind) as trial:
        for follow_up in chance.sample(FOLLOW_UPS, 2):
            trial.run(Cut(kind, chance.randrange(1000), chance.choice(("before", "after")), fault), follow_up)


@pytest.mark.long
@pytest.mark.root
@pytest.mark.timeout(3600)
@pytest.mark.parametrize("kind", KINDS)
@pytest.mark.batch
def test_every_step_of_an_ordinary_users_operation_can_be_cut_short(kind, worker_id):
    """Each step meets every fault at every moment. The next commands take turns, and the seed chooses the first."""
    chance = random.Random(f"{SEED} {kind}")
    follow_ups = itertools.cycle(chance.sample(FOLLOW_UPS, len(FOLLOW_UPS)))
    with trial_of(kind, f"kubette-{worker_id}") as trial:
        for index in itertools.count():
            for fault, side in itertools.product(FAULTS, ("before", "during", "after")):
                delay_s = 0.02 * 100 ** chance.random()  # Steps take from milliseconds to seconds.
                steps = trial.run(Cut(kind, index, side, fault, delay_s), next(follow_ups))
            if index == len(steps) - 1:
                break
