"""A request's way, told from records that are written down here."""

from typing import Any

from kubette.apimachinery import timestamps
from kubette.stdx.clock_setting import Setting
from kubette.tools.trace.request import Ref
from kubette.tools.ui import journey
from kubette.tools.ui.journey import Records

T = 1_800_000_000.0
CONTROLLER = "system:serviceaccount:kube-system:deployment-controller"


def request(user: str, resource: str, name: str, begins: float, ends: float, **more: Any) -> dict[str, Any]:
    return {
        "stage": "ResponseComplete",
        "verb": "create",
        "requestURI": f"/{resource}",
        "userAgent": "kubectl/v1",
        "user": {"username": user},
        "objectRef": {"resource": resource, "namespace": "default", "name": name},
        "responseStatus": {"code": 201},
        "requestReceivedTimestamp": timestamps.format_micro_time(T + begins),
        "stageTimestamp": timestamps.format_micro_time(T + ends),
        **more,
    }


def entry(index: int, resource: str, is_leader: bool, **times: float) -> dict[str, Any]:
    written = {
        "index": index,
        "term": 2,
        "leader": is_leader,
        "revision": index + 100,
        "key": f"/registry/{resource}/default/web",
    }
    return written | {stage: T + time for stage, time in times.items()}


def recorded(skew_s: float = 0.0) -> Records:
    """`b` has a clock that is ahead by `skew_s`."""
    owned = {"metadata": {"ownerReferences": [{"kind": "Deployment", "name": "web"}]}}
    return Records(
        requests=[
            ("b", request(CONTROLLER, "replicasets", "web-1", skew_s + 0.5, skew_s + 0.6)),
            ("a", request(CONTROLLER, "replicasets", "other-1", 0.2, 0.3)),
            ("a", request("alice", "deployments", "web", 0.0, 0.4)),
        ],
        entries={
            6: {"a": entry(6, "services/specs", True, appended=0.05, synced=0.06, committed=0.07)},
            7: {
                "a": entry(7, "deployments", True, appended=0.1, synced=0.2, committed=0.3),
                "b": entry(7, "deployments", False, appended=skew_s + 0.15, synced=skew_s + 0.25),
            },
        },
        seen={
            (Ref("deployments", "default", "web"), 107): (T + 0.9, {}),
            (Ref("replicasets", "default", "web-1"), 108): (T + 0.9, owned),
        },
        clocks={"b": Setting(T, skew_s=skew_s)},
    )


def told(records: Records) -> list[tuple[float, str]]:
    return [(round(step["time"] - T, 3), step["title"]) for step in journey.tell(records)]


def test_a_request_is_told_with_its_own_entry_and_what_follows_from_it_alone() -> None:
    assert told(recorded()) == [
        (0.0, "Asks to create deployments/web"),
        (0.0, "Authenticated"),
        (0.0, "Authorized"),
        (0.0, "Admitted"),
        (0.1, "Proposed"),
        (0.2, "fsync on a"),
        (0.25, "fsync on b"),
        (0.3, "Quorum"),
        (0.4, "Answered: 201"),
        (0.5, "Watchers are told"),  # the controller had it before the page
        (0.5, "Creates replicasets/web-1"),
    ]


def test_a_clock_that_is_wrong_changes_nothing() -> None:
    assert told(recorded(3600.0)) == told(recorded()) == told(recorded(-60.0))


def test_a_clock_that_runs_fast_is_read_as_the_hosts() -> None:
    clock = Setting(T, lead_s=500.0, speed=10.0)
    assert Records(clocks={"": clock}).host_time("hollow-1", clock.wall_at(T + 2)) == T + 2


def test_nothing_is_told_before_a_person_asks() -> None:
    records = recorded()
    del records.requests[-1]
    assert told(records) == []


def test_questions_and_dry_runs_are_no_changes() -> None:
    assert journey.is_change(request("alice", "pods", "web", 0, 1))
    assert not journey.is_change(request("alice", "selfsubjectaccessreviews", "", 0, 1))
    assert not journey.is_change(request("alice", "pods", "web", 0, 1, requestURI="/pods?dryRun=All"))
