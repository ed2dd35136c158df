"""Tests with rollbacks between them pass in any order, as each does alone. `--long` runs every one alone."""

import random

import pytest

from harness.faults import order_suite
from harness.session import rotation

pytestmark = pytest.mark.needs("nft", "iptables-restore")
SEED = rotation.seed()
SAMPLED = random.Random(SEED).choice(order_suite.TESTS)
ORDERS = 6


def sampled(value, is_chosen, name):
    return pytest.param(value, id=name, marks=() if is_chosen else pytest.mark.long)


@pytest.mark.parametrize("test", [sampled(test, test is SAMPLED, test.__name__) for test in order_suite.TESTS])
def test_each_passes_alone(test):
    with order_suite.installed() as fixture:
        test(fixture)


@pytest.mark.parametrize("number", [sampled(number, number == 0, str(number)) for number in range(ORDERS)])
def test_all_pass_in_a_shuffled_order(number):
    # Most tests run twice, because the likeliest victim of what a test leaves behind is a test like it.
    order = [*order_suite.TESTS, *order_suite.UNDONE_IN_PLACE]
    random.Random(f"{SEED} {number}").shuffle(order)
    with order_suite.installed() as fixture:
        fixture.cluster.checkpoint()
        for test in order:
            print(test.__name__)
            test(fixture)
            reason = fixture.cluster.rollback()
            # A needless boot would hide every leak.
            assert bool(reason) == (test not in order_suite.UNDONE_IN_PLACE), reason
