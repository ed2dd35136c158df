"""An error line passes near a boot, a restart or a fault, and fails a test in a healthy cluster."""

import pytest

from harness.checks import ordinary_errors
from harness.checks.log_history import History, Reading
from harness.checks.ordinary_errors import Cause
from kubette.stdx.clock_setting import Setting
from kubette.tools.log_check import incidents
from kubette.tools.log_check.incidents import Line

NODE = "controlplane"
REFUSED = "dial tcp 192.168.56.11:6443: connect: connection refused"
FORBIDDEN = r"pods is forbidden: User \"system:serviceaccount:kube-system:job-controller\" cannot create resource"
CONFLICT = r"Operation cannot be fulfilled on pods \"web\": the object has been modified"
TIMEOUT = "context deadline exceeded"
QUOTA = r"pods \"web\" is forbidden: exceeded quota: small"
CORRUPT = "etcdserver: corrupt cluster"


def error(time: float, cause: str, key: str = "default/web") -> Line:
    text = f'E1229 01:46:04.3 4 controller.py] "Unhandled Error" err="{cause}" key="{key}" retry_after_s={time}'
    return Line("kube-controller-manager", NODE, time, text)


def machine(time: float, message: str) -> Line:
    return Line("supervisor", "the host", time, f'I1229 01:46:04.3 4 supervisor.py] "{message}" machine="node01"')


def exited(time: float, name: str, namespace: str = "kube-system") -> Line:
    return Line("containerd", NODE, time, f'"Container exited" pod="{namespace}/{name}-x" container="1" name="{name}"')


def serves(time: float) -> Line:
    return Line("kube-apiserver", NODE, time, 'I1229 01:46:04.3 1 app.py] "Serving securely" address="0.0.0.0:6443"')


def reading(now: float, *lines: Line, **facts) -> Reading:
    return Reading(now, lines, list(incidents.find(lines)), **facts)


def surprising_times(*lines: Line, **facts) -> list[float]:
    history = History()
    history.add(reading(10_000, *lines, **facts))
    return [surprise.time for surprise in history.take_surprises()]


@pytest.mark.parametrize(
    ("message", "err", "cause"),
    [
        ("Unhandled Error", "something new", Cause.UNKNOWN),
        ("Unhandled Error", r"Pod \"web\" is invalid: spec.volumes: Not found", Cause.UNKNOWN),
        (
            "Unhandled Error",
            r"unable to sync kubernetes service: Service \"kubernetes\" is invalid: provided IP is already allocated",
            Cause.RACE,
        ),
        ("Error updating pod", r"Pod \"web\" is invalid: status", Cause.UNKNOWN),
        ("Unhandled Error", "etcdserver: mvcc: database space exceeded", Cause.UNKNOWN),
        ("Failed to update lease", f"code = Unavailable desc = {CORRUPT}", Cause.UNKNOWN),
        ("Unhandled Error", "etcdserver: leader changed", Cause.OUTAGE),
        ("Failed to watch", FORBIDDEN, Cause.REFUSAL),
        ("Failed to watch", "Unauthorized", Cause.REFUSAL),
        ("Error syncing pod, skipping", FORBIDDEN, Cause.REFUSAL),
        ("Failed to watch", f"{FORBIDDEN}: no relationship found between node 'a' and this object", Cause.RACE),
        ("Unhandled Error", "is forbidden: unable to create new content because it is being terminated", Cause.RACE),
        ("Unhandled Error", QUOTA, Cause.USER),
        ("Unhandled Error", f"failed calling webhook: {REFUSED}", Cause.USER),
        ("Error syncing pod, skipping", "CrashLoopBackOff", Cause.USER),
    ],
)
def test_a_line_is_sorted_by_its_cause(message, err, cause):
    assert ordinary_errors.cause_of(f'"{message}" err="{err}"') is cause


def test_an_outage_passes_while_a_component_is_down_and_within_the_margins():
    errors = [error(time, REFUSED) for time in (900, 980, 1500, 2100, 2200)]
    assert surprising_times(exited(1000, "kube-apiserver"), serves(2000), *errors) == [900, 2200]


def test_the_end_of_a_users_container_excuses_nothing():
    assert surprising_times(exited(1000, "etcd", "default"), error(1001, REFUSED)) == [1001]


@pytest.mark.parametrize(
    ("down", "up"), [("Machine went off", "Started machine"), ("Paused machine", "Resumed machine")]
)
def test_an_outage_passes_until_a_machine_is_back(down, up):
    errors = [error(2000, REFUSED), error(4000, REFUSED)]
    assert surprising_times(machine(1000, down), *errors) == []
    assert surprising_times(machine(1000, down), machine(3000, up), *errors) == [4000]


def test_an_outage_passes_until_a_fault_is_healed():
    journal = [{"id": 1, "event": "hit", "time": 1000}, {"id": 1, "event": "healed", "time": 3000}]
    assert surprising_times(error(2000, REFUSED), error(4000, REFUSED), journal=journal) == [4000]


def test_a_refusal_passes_only_just_after_the_api_server_has_started():
    assert surprising_times(serves(1000), error(1010, FORBIDDEN), error(1040, FORBIDDEN)) == [1040]


def test_a_controller_does_not_excuse_its_missing_rule_by_exiting():
    assert surprising_times(error(1000, FORBIDDEN), exited(1001, "kube-controller-manager")) == [1000]


def test_corruption_fails_even_during_a_restart():
    assert surprising_times(exited(1000, "etcd"), error(1001, CORRUPT)) == [1001]


@pytest.mark.parametrize("cause", [CONFLICT, TIMEOUT])
def test_a_race_or_a_timeout_fails_only_if_it_repeats_in_a_healthy_cluster(cause):
    backing_off = [error(1000 + 0.005 * 2**attempt, cause) for attempt in range(14)]
    assert surprising_times(*backing_off[:-1]) == []
    assert surprising_times(*backing_off) == [backing_off[-1].time]
    assert surprising_times(serves(1000), *backing_off) == []
    assert surprising_times(*(error(600 * number, cause) for number in range(10))) == []
    assert surprising_times(*(error(10 * number, cause, f"default/{'x' * number}") for number in range(10))) == []


def test_a_repetition_is_counted_across_tests():
    history = History()
    found = []
    for time in range(1000, 1050, 10):
        history.add(reading(time + 100, error(time, CONFLICT)))
        found += history.take_surprises()
    assert [surprise.time for surprise in found] == [1040]


def test_a_busy_computer_excuses_only_timeouts():
    slow = Line("etcd", NODE, 1000, '{"level":"warn","msg":"apply request took too long"}')
    timeouts = [error(time, TIMEOUT) for time in range(1000, 1100, 10)]
    assert surprising_times(slow, *timeouts, error(1001, REFUSED)) == [1001]


def test_a_users_mistake_may_repeat():
    assert surprising_times(*(error(time, QUOTA) for time in range(1000, 2000, 10))) == []


def test_an_error_waits_for_the_evidence_of_a_restart():
    history = History()
    history.add(reading(1001, error(1000, REFUSED)))
    assert history.take_surprises() == []
    history.add(reading(1100, exited(1002, "kube-apiserver")))
    assert history.take_surprises() == []


def test_a_step_of_the_clock_disturbs_the_cluster_for_a_while_of_real_time():
    clocks = {NODE: Setting(since=1500, lead_s=86400)}
    history = History()
    history.add(reading(1000))
    history.add(reading(2000, error(1400, "Unauthorized"), error(86400 + 1600, "Unauthorized"), clocks=clocks))
    history.add(reading(3000, error(86400 + 2010, "Unauthorized"), error(86400 + 2500, "Unauthorized"), clocks=clocks))
    assert [surprise.time for surprise in history.take_surprises()] == [2500]


def test_a_cluster_with_foreign_programs_counts_as_disturbed():
    assert surprising_times(error(1000, REFUSED), error(1001, CORRUPT), has_foreign_programs=True) == [1001]
