"""What the v2 API tells of appends between members."""

import pytest

from kubette.etcd.peers.append_traffic import RECENT, Flow, Follower


def test_rates_are_of_recent_appends_and_end_with_them() -> None:
    flow = Flow()
    assert flow.rates(0.0) == (0.0, 0.0)
    for number in range(2 * RECENT + 1):
        flow.add(number * 0.01, 50)
    last = 2 * RECENT * 0.01
    appends, size = flow.rates(last + 0.5)
    assert appends == pytest.approx(100, rel=0.01)
    assert size == pytest.approx(5000, rel=0.01)
    assert flow.rates(last + 1.5) == (0.0, 0.0)
    assert flow.count == 2 * RECENT + 1


def test_a_followers_times_are_in_milliseconds() -> None:
    follower = Follower()
    for seconds in (0.002, 0.004):
        follower.succeeded(seconds)
    latency = follower.document["latency"]
    assert latency == {
        "current": 4.0,
        "average": 3.0,
        "standardDeviation": pytest.approx(1.0),
        "minimum": 2.0,
        "maximum": 4.0,
    }
