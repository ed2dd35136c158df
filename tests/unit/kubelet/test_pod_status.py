"""The status the API shows: phase, conditions, container states and reasons."""

import dataclasses
from typing import Any

import pytest

from kubette.kubelet.cri.runtime_state import PodRuntime
from kubette.kubelet.status.container_statuses import Inputs
from kubette.kubelet.status.pod_status import Status, compute_status

from .builders import EXITED, NOTHING, container, pod, ran, runtime, sidecar

NOW = 1_000_000.0


def status(a_pod: dict[str, Any], state: PodRuntime, **inputs: Any) -> Status:
    return compute_status(a_pod, state, Inputs(now=NOW, release=(1, 34), host_ips=("192.168.56.12",), **inputs))


def conditions(found: Status) -> dict[str, str]:
    return {c["type"]: c["status"] for c in found["conditions"]}


def test_a_pod_not_yet_started_waits() -> None:
    found = status(pod(), NOTHING)
    assert found["phase"] == "Pending"
    assert found["containerStatuses"][0]["state"] == {"waiting": {"reason": "ContainerCreating"}}
    assert conditions(found) == {
        "PodReadyToStartContainers": "False",
        "Initialized": "True",
        "Ready": "False",
        "ContainersReady": "False",
        "PodScheduled": "True",
    }
    ready = next(c for c in found["conditions"] if c["type"] == "Ready")
    assert (ready["reason"], ready["message"]) == ("ContainersNotReady", "containers with unready status: [web]")


def test_a_running_pod_without_probes_is_ready() -> None:
    found = status(pod(), runtime(ran("web")))
    assert (found["phase"], found["podIP"], found["hostIP"]) == ("Running", "10.244.1.2", "192.168.56.12")
    assert found["containerStatuses"][0]["ready"] is True
    assert set(conditions(found).values()) == {"True"}


def test_containers_behind_init_containers_say_so() -> None:
    found = status(pod(init=[container("one")]), runtime(ran("one")))
    assert found["phase"] == "Pending"
    assert found["containerStatuses"][0]["state"]["waiting"]["reason"] == "PodInitializing"
    initialized = next(c for c in found["conditions"] if c["type"] == "Initialized")
    assert (initialized["status"], initialized["message"]) == ("False", "containers with incomplete status: [one]")


def test_crash_loop_waits_with_the_last_end_beside_it() -> None:
    waiting = {"web": ("CrashLoopBackOff", "back-off 10s restarting failed container=web pod=web_default(1234)")}
    found = status(pod(), runtime(ran("web", EXITED, 3, attempt=1), ran("web", EXITED, 3)), waiting=waiting)
    entry = found["containerStatuses"][0]
    assert entry["state"]["waiting"]["reason"] == "CrashLoopBackOff"
    assert entry["lastState"]["terminated"]["exitCode"] == 3
    assert (entry["restartCount"], found["phase"]) == (1, "Running")


def test_a_reason_to_wait_does_not_hide_a_container_that_shall_not_restart() -> None:
    found = status(pod(policy="Never"), runtime(ran("web", EXITED, 3)), waiting={"web": ("CrashLoopBackOff", "")})
    assert found["containerStatuses"][0]["state"]["terminated"]["reason"] == "Error"


def test_phases_of_pods_that_ended() -> None:
    assert status(pod(policy="Never"), runtime(ran("web", EXITED)))["phase"] == "Succeeded"
    assert status(pod(policy="Never"), runtime(ran("web", EXITED, 1)))["phase"] == "Failed"
    assert status(pod(policy="OnFailure"), runtime(ran("web", EXITED, 1)))["phase"] == "Running"
    assert status(pod(), runtime(ran("web", EXITED)))["phase"] == "Running"
    assert status(pod(), runtime(ran("web", EXITED)), is_terminal=True)["phase"] == "Succeeded"
    assert status(pod(init=[container("one")], policy="Never"), runtime(ran("one", EXITED, 1)))["phase"] == "Failed"


def test_a_completed_pod_is_unready_and_says_why() -> None:
    found = status(pod(policy="Never"), runtime(ran("web", EXITED)))
    reasons = {c["type"]: c.get("reason") for c in found["conditions"]}
    assert (reasons["Ready"], reasons["ContainersReady"], reasons["Initialized"]) == (
        "PodCompleted",
        "PodCompleted",
        "PodCompleted",
    )


def test_an_ended_pod_never_lives_again() -> None:
    a_pod = pod(policy="Never")
    a_pod["status"] = {"phase": "Failed", "containerStatuses": []}
    assert status(a_pod, NOTHING)["phase"] == "Failed"


def test_how_a_pod_ended_stays_true_for_the_next_kubelet() -> None:
    a_pod = pod()
    a_pod["status"] = {
        "phase": "Failed",
        "reason": "Terminated",
        "message": "Pod was terminated in response to imminent node shutdown.",
    }
    found = status(a_pod, runtime(ran("web", EXITED), ready=False), is_terminal=True)
    assert (found["phase"], found["reason"]) == ("Failed", "Terminated")


def test_readiness_and_startup_follow_their_probes() -> None:
    a_pod = pod(container("web", readinessProbe={"periodSeconds": 1}, startupProbe={"periodSeconds": 1}))
    entry = status(a_pod, runtime(ran("web")))["containerStatuses"][0]
    assert (entry["started"], entry["ready"]) == (False, False)
    entry = status(a_pod, runtime(ran("web")), started={"web-0": True})["containerStatuses"][0]
    assert (entry["started"], entry["ready"]) == (True, False)
    entry = status(a_pod, runtime(ran("web")), started={"web-0": True}, ready={"web-0": True})["containerStatuses"][0]
    assert (entry["started"], entry["ready"]) == (True, True)


def test_a_sidecar_counts_for_readiness() -> None:
    a_pod = pod(init=[sidecar("proxy", readinessProbe={"periodSeconds": 1})])
    found = status(a_pod, runtime(ran("proxy"), ran("web")))
    assert (found["phase"], conditions(found)["Ready"], conditions(found)["Initialized"]) == (
        "Running",
        "False",
        "True",
    )


def test_a_condition_keeps_its_time_while_it_does_not_change() -> None:
    a_pod = pod()
    a_pod["status"] = {
        "conditions": [{"type": "Ready", "status": "True", "lastTransitionTime": "2020-01-01T00:00:00Z"}]
    }
    found = status(a_pod, runtime(ran("web")))
    times = {c["type"]: c["lastTransitionTime"] for c in found["conditions"]}
    assert times["Ready"] == "2020-01-01T00:00:00Z"
    assert times["ContainersReady"] != "2020-01-01T00:00:00Z"


def test_others_conditions_and_readiness_gates_are_respected() -> None:
    a_pod = pod(readinessGates=[{"conditionType": "example.com/ok"}])
    found = status(a_pod, runtime(ran("web")))
    ready = next(c for c in found["conditions"] if c["type"] == "Ready")
    assert ready["message"] == 'corresponding condition of pod readiness gate "example.com/ok" does not exist.'
    a_pod["status"] = {"conditions": [{"type": "example.com/ok", "status": "True"}]}
    found = status(a_pod, runtime(ran("web")))
    assert conditions(found)["Ready"] == "True"
    assert "example.com/ok" in conditions(found)


def test_a_container_lost_in_a_reboot_counts_as_one_restart() -> None:
    a_pod = pod()
    a_pod["status"] = {
        "containerStatuses": [
            {
                "name": "web",
                "restartCount": 2,
                "state": {"running": {"startedAt": "2026-01-01T00:00:00Z"}},
                "lastState": {},
            }
        ]
    }
    entry = status(a_pod, NOTHING)["containerStatuses"][0]
    assert entry["restartCount"] == 3
    assert entry["lastState"]["terminated"]["reason"] == "ContainerStatusUnknown"


def test_an_evicted_pod_fails_with_its_reason() -> None:
    found = status(
        pod(),
        runtime(ran("web", EXITED, 137)),
        is_terminal=True,
        terminated_reason=("Evicted", "The node was low on resource: memory."),
    )
    assert (found["phase"], found["reason"]) == ("Failed", "Evicted")


def test_the_release_decides_what_is_told() -> None:
    old = compute_status(pod(), runtime(ran("web")), Inputs(now=NOW, release=(1, 28), host_ips=("192.168.56.12",)))
    assert "PodReadyToStartContainers" not in conditions(old)
    assert "hostIPs" not in old


def test_a_pod_whose_initialization_failed_for_good_never_was_initialized() -> None:
    a_pod = pod(init=[container("one"), container("two")], policy="Never")
    for is_terminal in (False, True):
        found = status(a_pod, runtime(ran("one", EXITED, 5)), is_terminal=is_terminal)
        assert (found["phase"], conditions(found)["Initialized"]) == ("Failed", "False")
        assert found["initContainerStatuses"][0]["state"]["terminated"]["exitCode"] == 5
        assert [
            s["state"]["waiting"]["reason"] for s in (found["initContainerStatuses"][1], found["containerStatuses"][0])
        ] == ["PodInitializing"] * 2
        a_pod["status"] = found


def test_a_pod_that_ends_before_its_containers_began_fails_and_its_conditions_tell_how_far_it_came() -> None:
    found = status(pod(), runtime(), is_terminal=True)
    assert (found["phase"], found["containerStatuses"][0]["state"]["terminated"]["reason"]) == (
        "Failed",
        "ContainerStatusUnknown",
    )
    assert next(c["reason"] for c in found["conditions"] if c["type"] == "Ready") == "ContainersNotReady"


def test_sidecars_keep_a_pod_running_until_they_have_ended_too() -> None:
    a_pod = pod(init=[sidecar("proxy")], policy="Never")
    assert status(a_pod, runtime(ran("proxy"), ran("web", EXITED)))["phase"] == "Running"
    assert status(a_pod, runtime(ran("proxy", EXITED, 143), ran("web", EXITED)))["phase"] == "Succeeded"


def test_a_lost_init_container_is_taken_as_done_where_others_have_begun() -> None:
    found = status(pod(init=[container("one")]), runtime(ran("web")))
    assert found["initContainerStatuses"][0]["state"]["terminated"]["reason"] == "Completed"
    assert conditions(found)["Initialized"] == "True"


def test_containers_share_the_room_for_termination_messages() -> None:
    long = dataclasses.replace(ran("web", EXITED, 1), message="x" * 9000)
    found = status(pod(container("web"), container("other")), runtime(long, ran("other")))
    assert [entry["name"] for entry in found["containerStatuses"]] == ["other", "web"]
    assert len(found["containerStatuses"][1]["state"]["terminated"]["message"]) == 6 * 1024


def test_a_pod_shows_what_it_has_as_a_whole() -> None:
    a_pod = pod(
        container("a", resources={"requests": {"cpu": "100m"}}),
        container("b", resources={"requests": {"cpu": "1"}, "limits": {"cpu": "2"}}),
    )
    found = compute_status(
        a_pod, runtime(ran("a"), ran("b")), Inputs(now=NOW, release=(1, 36), shows_pod_resources=True)
    )
    assert (found["resources"], found["allocatedResources"]) == ({"requests": {"cpu": "1100m"}}, {"cpu": "1100m"})
    pending = compute_status(a_pod, runtime(), Inputs(now=NOW, release=(1, 36), shows_pod_resources=True))
    assert pending["resources"]["limits"] == {"cpu": "2"}


@pytest.mark.parametrize("reason", ["Error", "OOMKilled"])
def test_a_container_shows_its_exit_before_it_shows_its_back_off(reason: str) -> None:
    for age_s, expected in ((1, "terminated"), (11, "waiting")):
        killed = dataclasses.replace(ran("web", EXITED, 137), reason=reason, finished_at=NOW - age_s)
        shown = status(pod(), runtime(killed), waiting={"web": ("CrashLoopBackOff", "")})
        assert list(shown["containerStatuses"][0]["state"]) == [expected]


@pytest.mark.parametrize(
    ("reason", "is_disruption", "phase"),
    [("Evicted", False, "Succeeded"), ("Terminated", True, "Succeeded"), ("OutOfcpu", False, "Failed")],
)
def test_a_clean_exit_is_a_success_after_an_eviction_but_not_after_a_rejection(
    reason: str, is_disruption: bool, phase: str
) -> None:
    ended = {"is_terminal": True, "terminated_reason": (reason, "why"), "is_disruption": is_disruption}
    found = status(pod(), runtime(ran("web", EXITED)), **ended)
    assert (found["phase"], "reason" in found) == (phase, phase == "Failed")
    assert ("DisruptionTarget" in conditions(found)) == is_disruption


@pytest.mark.parametrize(("minor", "count", "remembers"), [(35, 0, False), (36, 1, True)])
def test_the_past_of_a_removed_container_is_kept_only_since_1_36(minor: int, count: int, remembers: bool) -> None:
    a_pod = pod(init=[container("init")])
    a_pod["status"] = status(a_pod, runtime(ran("init", EXITED)))
    again = runtime(dataclasses.replace(ran("init"), id="again"))
    [entry] = compute_status(a_pod, again, Inputs(NOW, (1, minor)))["initContainerStatuses"]
    assert (entry["restartCount"], bool(entry["lastState"])) == (count, remembers)


def test_a_completed_init_container_does_not_show_an_earlier_failure_to_start() -> None:
    found = status(pod(init=[container("init")]), runtime(ran("init", EXITED)), waiting={"init": ("ErrImagePull", "")})
    assert "terminated" in found["initContainerStatuses"][0]["state"]
