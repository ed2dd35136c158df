"""Pure: how long nodes may cache objects. The ranges overlap, so that one node more or less changes nothing."""

ANNOTATION = "node.alpha.kubernetes.io/ttl"
# (fewest nodes, most nodes, seconds)
STEPS = ((0, 100, 0), (90, 500, 15), (450, 1000, 30), (900, 2000, 60), (1800, 2**31 - 1, 300))


def next_step(step: int, nodes: int) -> int:
    """Return the index into STEPS for a cluster that was at `step` and now has so many nodes."""
    while nodes > STEPS[step][1]:
        step += 1
    while nodes < STEPS[step][0]:
        step -= 1
    return step
