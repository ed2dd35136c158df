"""Before a machine goes down its pods end, the least important ones first."""

from kubette.kubelet.upkeep.node_shutdown import in_turn

from .builders import pod


def test_the_lowest_priority_goes_first_each_group_in_its_time() -> None:
    pods = [pod(priority=priority) for priority in (0, 2_000_000_000, 500, -5)]
    groups = in_turn(pods, [(2_000_000_000, 10), (100, 7), (0, 20)])
    assert [(seconds, [p["spec"]["priority"] for p in group]) for seconds, group in groups] == [
        (20, [0, -5]),
        (7, [500]),
        (10, [2_000_000_000]),
    ]
