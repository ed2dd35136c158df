"""Leases when the cluster's clock skips time: they end by it, but not before their holders could have renewed them."""

from kubette.etcd.state.lessor import Lessor

SILENCE_S = 15.0


def leading(**ttls: int) -> Lessor:
    lessor = Lessor(2)
    lessor.promote(0.0, 1.0)
    for number, ttl in enumerate(ttls.values(), 1):
        lessor.grant(number, ttl, 0.0)
    return lessor


def test_skipped_time_is_taken_off_a_lease() -> None:
    lessor = leading(events=3600)
    lessor.skip(600, SILENCE_S)
    assert lessor.remaining(lessor.leases[1], 100.0) == 2900


def test_a_lease_that_was_skipped_ends_after_a_real_silence_and_a_short_one_no_later() -> None:
    lessor = leading(events=3600, short=5)
    lessor.skip(7200, SILENCE_S)
    assert lessor.expired(4.0, 10) == []
    assert lessor.expired(5.0, 10) == [2]
    lessor.revoke(2)
    assert lessor.expired(14.0, 10) == []
    assert lessor.expired(15.0, 10) == [1]


def test_a_lease_that_is_kept_alive_survives_any_step_until_its_holder_stops() -> None:
    lessor = leading(lock=300)
    for now in (0.0, 100.0, 200.0):
        assert lessor.expired(now, 10) == []
        lessor.renew(1, now)
        lessor.skip(1e9, SILENCE_S)
    assert lessor.expired(350.0, 10) == [1]
