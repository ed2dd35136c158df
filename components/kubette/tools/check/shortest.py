"""Pure: shrinks a register's non-linearizable history until nothing more can be removed.

Removing arbitrary operations proves nothing, because every read is wrong without its write. So we remove only
operations whose absence cannot make a valid history invalid: calls made after the refused result, reads, and writes
that no remaining operation may have seen. If the rest is not linearizable, neither is the whole.
"""

from collections.abc import Sequence

from kubette.tools.check.linearizability import Operation, UndecidedError, refusal


def of(operations: Sequence[Operation], refused: Operation) -> list[Operation]:
    """Shrink a history that is not linearizable. `refused` is the operation that `linearizability.refusal` named."""
    assert refused.ret is not None
    known = sorted((each for each in operations if each.call <= refused.ret), key=lambda each: each.call)
    sources = [may_have_seen(each, known) for each in known]
    kept = list(range(len(known)))
    size = max(len(kept) // 2, 1)
    while True:
        before = kept
        # Work from the end, because a later operation prevents the removal of the writes that it has seen.
        for end in range(len(before), 0, -size):
            rest = without(kept, set(before[max(end - size, 0) : end]), sources)
            if len(rest) < len(kept) and _has_no_order([known[position] for position in rest]):
                kept = rest
        if size == 1 and kept is before:
            return [known[position] for position in kept]
        size = max(size // 2, 1)


def without(kept: Sequence[int], unwanted: set[int], sources: Sequence[set[int]]) -> list[int]:
    """Return `kept` without the unwanted operations, except for those that the rest depends on."""
    needed = {position for position in kept if position not in unwanted}
    fresh = needed
    while fresh := {source for position in fresh for source in sources[position]} - needed:
        needed |= fresh
    return [position for position in kept if position in needed]


def may_have_seen(operation: Operation, known: Sequence[Operation]) -> set[int]:
    """Return the positions of the writes on which the operation's result or effect may depend."""
    writes = {position: each for position, each in enumerate(known) if _may_change(each) and each is not operation}
    if operation.kind == "put" or (operation.kind == "delete" and operation.ret is None):
        return set()
    is_exact = {"get": True, "cas": operation.result is not False, "delete": operation.result == 0}[operation.kind]
    seen = operation.result if operation.kind == "get" else operation.argument[0] if operation.kind == "cas" else None
    if is_exact and seen is not None:
        return {position for position, each in writes.items() if _leaves(each) == seen}
    # The result shows only that the value was absent or different. So any write that may have been the last one before
    # it counts.
    overwritten = max(
        (each.call for each in writes.values() if each.ret is not None and each.ret < operation.call),
        default=float("-inf"),
    )
    return {
        position
        for position, each in writes.items()
        if (each.ret is None or each.ret >= overwritten)
        and (operation.ret is None or each.call <= operation.ret)
        and (not is_exact or _leaves(each) is None)
    }


def _may_change(operation: Operation) -> bool:
    return operation.kind != "get" and (
        operation.ret is None or operation.kind == "put" or operation.result not in (0, False)
    )


def _leaves(write: Operation) -> object:
    return write.argument[1] if write.kind == "cas" else write.argument


def _has_no_order(operations: Sequence[Operation]) -> bool:
    try:
        return refusal(operations) is not None
    except UndecidedError:
        return False
