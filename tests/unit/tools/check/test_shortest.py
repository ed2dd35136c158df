"""What is left out of a history to show a violation never makes one."""

import random

import pytest

from kubette.tools.check import shortest
from kubette.tools.check.linearizability import Operation, refusal


def good_history(rng: random.Random) -> list[Operation]:
    """Each takes effect at its number, somewhere between call and return."""
    state, operations = None, []
    for number in range(14):
        kind, new = rng.choice(("get", "get", "put", "cas", "cas", "delete")), f"v{number}"
        expected = rng.choice((state, state, None, f"v{number - 2}"))
        argument, result, after = {
            "get": (None, state, state),
            "put": (new, None, new),
            "cas": ((expected, new), expected == state, new if expected == state else state),
            "delete": (None, int(state is not None), None),
        }[kind]
        is_answered = kind == "get" or rng.random() < 0.8
        state = after if is_answered or rng.random() < 0.5 else state
        call, ret = number - rng.expovariate(1), number + rng.expovariate(1)
        operations.append(
            Operation(number, "k", kind, argument, result if is_answered else None, call, ret if is_answered else None)
        )
    return operations


@pytest.mark.parametrize("seed", range(3))
def test_a_good_history_stays_good_whatever_is_left_out(seed: int) -> None:
    rng = random.Random(seed)
    for _ in range(100):
        operations = good_history(rng)
        assert refusal(operations) is None
        sources, places = [shortest.may_have_seen(each, operations) for each in operations], range(len(operations))
        kept = shortest.without(places, set(rng.sample(places, rng.randrange(len(places)))), sources)
        assert refusal([operations[place] for place in kept]) is None, (operations, kept)


def test_of_a_stale_read_the_two_writes_and_the_read_remain() -> None:
    operations = [
        each
        for number in range(30)
        for each in (
            Operation(1, "k", "put", f"v{number}", None, 4 * number, 4 * number + 1),
            Operation(2, "k", "get", None, f"v{number - (number == 20)}", 4 * number + 2, 4 * number + 3),
        )
    ]
    refused = refusal(operations)
    assert refused is not None
    assert [(each.kind, each.argument or each.result) for each in shortest.of(operations, refused.operation)] == [
        ("put", "v19"),
        ("put", "v20"),
        ("get", "v19"),
    ]
