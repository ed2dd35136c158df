"""Pure: checks linearizability (Herlihy and Wing), with the search of Wing, Gong and Lowe.

A history is linearizable if one order of its operations explains every result. Clients record when each call began,
when it returned, and its result. An operation without a response (a timeout, a dead server) may have happened once at
any time after its call, or never. An operation with a definite error did *not* happen, and does not belong in the
history.

Each `key` is checked separately. That is sound, because a history is linearizable if the history of every object is.
State that spans several keys, such as a bank's accounts, is modelled as one key with its own model.
"""

from collections.abc import Callable, Iterable, Sequence
from typing import Any, NamedTuple


class Operation(NamedTuple):
    """One call by one client. All times come from one clock, and `ret` is None if the outcome is unknown.

    A register has four kinds of operation, in which None stands for no value. `get` returns the value. `put` writes
    `argument`. `delete` returns the number of deleted keys, or None if the server did not say. `cas` takes an
    (expected, new) pair, and returns whether it swapped.
    """

    client: object
    key: object
    kind: str
    argument: Any
    result: Any
    call: float
    ret: float | None


REFUSED = object()  # A model returns this for an impossible result.
Model = Callable[[Any, Operation], Any]  # (state before, operation) → state after, or REFUSED; states are hashable
READS = frozenset({"get", "read"})  # kinds that change nothing, in any model
MAX_STATES = 50_000  # The most states kept at once. A history that exceeds it needs fewer clients on each key.


class UndecidedError(Exception):
    """The search has too many states to reach a verdict."""


def register(state: object, operation: Operation) -> object:
    """Model one key of etcd, whose value is the state. An operation that never returned may have any result."""
    kind = operation.kind
    known = operation.ret is not None
    if kind == "get":
        return state if not known or operation.result == state else REFUSED
    if kind == "put":
        return operation.argument
    if kind == "delete":
        count = int(state is not None)
        return None if not known or operation.result in (None, count) else REFUSED
    if kind == "cas":
        expected, new = operation.argument
        if known and operation.result != (state == expected):
            return REFUSED
        return new if state == expected else state
    raise ValueError(f"unknown kind of operation {kind!r}")


def check(history: Sequence[Operation], model: Model = register, initial: object = None) -> str | None:
    """Return None if the history is linearizable, or else what no order explains. Raises UndecidedError."""
    by_key: dict[object, list[Operation]] = {}
    for operation in history:
        by_key.setdefault(operation.key, []).append(operation)
    for key, operations in by_key.items():
        refused = refusal(operations, model, initial)
        if refused is not None:
            return f"key {key!r}: {refused.words}"
    return None


class Refusal(NamedTuple):
    """The first result that no order explains."""

    operation: Operation
    words: str


# A possibility is a state and a bit set of the pending operations that have taken effect. When an operation returns, it
# must take effect now at the latest, possibly after other pending ones. An operation that never returns is kept until
# it is needed.
_Possibility = tuple[object, int]


def refusal(operations: Sequence[Operation], model: Model = register, initial: object = None) -> Refusal | None:
    """Return the operation on one key that no order explains, if there is one. Raises UndecidedError."""
    ordered = sorted(operations, key=lambda each: each.call)
    # At the same instant, calls come before returns, so operations that touch count as concurrent.
    events = [(each.call, 0, position) for position, each in enumerate(ordered)]
    events += [(each.ret, 1, position) for position, each in enumerate(ordered) if each.ret is not None]
    under_way: dict[int, Operation] = {}
    unknown = 0  # bits of operations that never return
    possible: set[_Possibility] = {(initial, 0)}
    for _, is_return, position in sorted(events):
        if not is_return:
            under_way[position] = ordered[position]
            if ordered[position].ret is None:
                unknown |= 1 << position
            continue
        before = possible
        possible = _smallest(_explained(before, position, under_way, unknown, model), unknown)
        if not possible:
            return Refusal(ordered[position], _told(ordered[position], before, under_way.values()))
        del under_way[position]
    return None


def _explained(
    before: Iterable[_Possibility], position: int, under_way: dict[int, Operation], unknown: int, model: Model
) -> set[_Possibility]:
    """Return each possibility in which the operation at `position` has happened. It is over, so its bit is cleared."""
    bit = 1 << position
    reads = [(1 << other, each) for other, each in under_way.items() if each.kind in READS and each.ret is not None]
    writes = [(1 << other, each) for other, each in under_way.items() if each.kind not in READS]
    found: set[_Possibility] = set()
    seen: dict[_Possibility, list[int]] = {}
    # Search breadth first, by the number of applied operations. A possibility that uses fewer unknown operations comes
    # first, and later ones that are otherwise equal are skipped.
    level = {_with_reads(state, done, reads, model) for state, done in before}
    while level:
        following: set[_Possibility] = set()
        for state, done in level:
            used = seen.setdefault((state, done & ~unknown), [])
            if any(less & done == less for less in used):
                continue
            used.append(done & unknown)
            if done & bit:
                found.add((state, done & ~bit))
                continue
            for other, operation in writes:
                if (
                    not done & other
                    and (after := model(state, operation)) is not REFUSED
                    and (after != state or operation.ret is not None)
                ):
                    following.add(_with_reads(after, done | other, reads, model) if reads else (after, done | other))
        level = following
        if len(seen) + len(level) > MAX_STATES:
            raise UndecidedError(f"more than {MAX_STATES} possibilities at {_shown(under_way[position])}")
    return found


def _with_reads(state: object, done: int, reads: Sequence[tuple[int, Operation]], model: Model) -> _Possibility:
    """Apply every read that is possible now. Nothing depends on a read, so postponing it gains nothing."""
    for other, operation in reads:
        if not done & other and model(state, operation) is not REFUSED:
            done |= other
    return state, done


def _smallest(possible: set[_Possibility], unknown: int) -> set[_Possibility]:
    """Drop each possibility that equals another except that it has used more of the unknown operations."""
    groups: dict[_Possibility, list[int]] = {}
    for state, done in possible:
        groups.setdefault((state, done & ~unknown), []).append(done & unknown)
    kept: set[_Possibility] = set()
    for (state, done), used in groups.items():
        minimal: list[int] = []
        for each in sorted(used, key=int.bit_count):
            if not any(less & each == less for less in minimal):
                minimal.append(each)
        kept.update((state, done | each) for each in minimal)
    return kept


def _told(operation: Operation, before: Iterable[_Possibility], under_way: Iterable[Operation]) -> str:
    states = sorted({repr(state) for state, _ in before})
    others = [f"  {_shown(each)}" for each in under_way if each is not operation]
    return "\n".join(
        [
            f"no order explains {_shown(operation)}",
            f"possible before it: {', '.join(states[:8])}{' …' if states[8:] else ''}",
            "under way:",
            *others,
        ]
    )


def _shown(operation: Operation) -> str:
    ret = "?" if operation.ret is None else f"{operation.ret:.6f}"
    argument = "" if operation.argument is None else f" {operation.argument!r}"
    return f"client {operation.client}: {operation.kind}{argument} → {operation.result!r} [{operation.call:.6f}, {ret}]"
