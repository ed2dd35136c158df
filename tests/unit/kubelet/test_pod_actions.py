"""Stories of what a sync does, from an empty node to the pod's end."""

from typing import Any

import pytest

from kubette.kubelet.cri.runtime_state import PodRuntime, Sandbox
from kubette.kubelet.decisions.pod_actions import PodActions, ProbeResults, compute_pod_actions
from kubette.kubelet.decisions.probe_state import Result

from .builders import CREATED, EXITED, NOTHING, UNKNOWN, container, pod, ran, runtime, sidecar


def plan(a_pod: dict[str, Any], state: PodRuntime, **results: dict[str, Result]) -> PodActions:
    return compute_pod_actions(a_pod, state, ProbeResults(**results))


def test_a_new_pod_gets_a_sandbox_and_all_its_containers() -> None:
    actions = plan(pod(container("a"), container("b")), NOTHING)
    assert (actions.create_sandbox, actions.attempt, actions.start) == (True, 0, ["a", "b"])


def test_a_running_pod_is_left_alone() -> None:
    actions = plan(pod(), runtime(ran("web")))
    assert actions == PodActions(sandbox_id="s0")


def test_init_containers_run_one_after_the_other() -> None:
    a_pod = pod(init=[container("one"), container("two")])
    assert plan(a_pod, NOTHING).start_init == ["one"]
    assert plan(a_pod, runtime(ran("one"))).start_init == []
    assert plan(a_pod, runtime(ran("one", EXITED))).start_init == ["two"]
    actions = plan(a_pod, runtime(ran("one", EXITED), ran("two", EXITED)))
    assert (actions.start_init, actions.start) == ([], ["web"])


@pytest.mark.parametrize(
    ("policy", "again", "killed"), [("Always", ["one"], False), ("OnFailure", ["one"], False), ("Never", [], True)]
)
def test_a_failed_init_container_follows_the_restart_policy(policy: str, again: list[str], killed: bool) -> None:
    actions = plan(pod(init=[container("one")], policy=policy), runtime(ran("one", EXITED, 1)))
    assert (actions.start_init, actions.kill_pod, actions.start) == (again, killed, [])


def test_a_sidecar_holds_back_what_follows_only_until_it_has_started() -> None:
    a_pod = pod(init=[sidecar("proxy", startupProbe={"periodSeconds": 1}), container("one")])
    assert plan(a_pod, runtime(ran("proxy"))).start_init == []
    started = plan(a_pod, runtime(ran("proxy")), startup={"proxy-0": Result.SUCCESS})
    assert started.start_init == ["one"]


def test_a_sidecar_that_dies_beside_running_containers_is_restarted_alone() -> None:
    actions = plan(pod(init=[sidecar("proxy")]), runtime(ran("proxy", EXITED, 1), ran("web")))
    assert (actions.start_init, actions.start, actions.kill_pod) == (["proxy"], [], False)


def test_sidecars_end_with_the_last_container() -> None:
    actions = plan(pod(init=[sidecar("proxy")], policy="Never"), runtime(ran("proxy"), ran("web", EXITED)))
    assert (actions.kill_pod, actions.start_init) == (True, [])


@pytest.mark.parametrize(
    ("policy", "code", "expected"),
    [("Always", 0, ["web"]), ("Always", 1, ["web"]), ("OnFailure", 1, ["web"]), ("OnFailure", 0, []), ("Never", 1, [])],
)
def test_restart_policy_decides_over_an_exited_container(policy: str, code: int, expected: list[str]) -> None:
    assert plan(pod(policy=policy), runtime(ran("web", EXITED, code))).start == expected


def test_a_container_created_but_never_started_is_started_anew() -> None:
    assert plan(pod(), runtime(ran("web", CREATED))).start == ["web"]


def test_a_container_in_unknown_state_is_killed_before_it_is_started() -> None:
    actions = plan(pod(), runtime(ran("web", UNKNOWN)))
    assert (actions.start, [k.container.id for k in actions.kill]) == (["web"], ["web-0"])


def test_a_failed_liveness_probe_restarts_the_container() -> None:
    actions = plan(pod(), runtime(ran("web")), liveness={"web-0": Result.FAILURE})
    assert actions.start == ["web"]
    assert [(k.message, k.reason) for k in actions.kill] == [
        ("Container web failed liveness probe, will be restarted", "LivenessProbe")
    ]


def test_a_pod_that_never_restarts_is_only_killed_by_its_liveness_probe() -> None:
    actions = plan(pod(policy="Never"), runtime(ran("web")), liveness={"web-0": Result.FAILURE})
    assert (actions.start, len(actions.kill), actions.kill_pod) == ([], 1, True)


def test_another_image_makes_another_container() -> None:
    actions = plan(pod(container("web", "nginx:2")), runtime(ran("web", image="nginx:1")))
    assert actions.start == ["web"]
    assert actions.kill[0].message == "Container web definition changed, will be restarted"


def test_a_dead_sandbox_takes_the_pod_with_it_and_init_runs_again() -> None:
    a_pod = pod(init=[container("one")])
    actions = plan(a_pod, runtime(ran("one", EXITED), ran("web"), ready=False))
    assert (actions.kill_pod, actions.create_sandbox, actions.attempt, actions.start_init) == (True, True, 1, ["one"])
    # In the new sandbox the old init container does not count.
    second = runtime(ran("one", EXITED, sandbox="s0"), ran("web", EXITED, sandbox="s0"), attempt=1)
    assert plan(a_pod, second).start_init == ["one"]


def test_a_finished_pod_gets_no_new_sandbox() -> None:
    actions = plan(pod(policy="Never"), runtime(ran("web", EXITED), ready=False))
    assert (actions.kill_pod, actions.create_sandbox) == (True, False)
    succeeded = plan(pod(policy="OnFailure"), runtime(ran("web", EXITED), ready=False))
    assert (succeeded.kill_pod, succeeded.create_sandbox) == (True, False)


def test_only_what_has_not_succeeded_starts_in_a_new_sandbox() -> None:
    a_pod = pod(container("a"), container("b"), policy="OnFailure")
    actions = plan(a_pod, runtime(ran("a", EXITED), ran("b", EXITED, 1), ready=False))
    assert (actions.create_sandbox, actions.start) == (True, ["b"])


def test_an_ephemeral_container_starts_once() -> None:
    a_pod = pod(ephemeralContainers=[container("debug")])
    assert plan(a_pod, runtime(ran("web"))).start_ephemeral == ["debug"]
    assert plan(a_pod, runtime(ran("web"), ran("debug", EXITED))).start_ephemeral == []


def test_nothing_starts_in_a_pod_that_is_being_deleted() -> None:
    a_pod = pod()
    a_pod["metadata"]["deletionTimestamp"] = "2026-01-01T00:00:00Z"
    assert plan(a_pod, runtime(ran("web", EXITED, 1))).start == []


def rule(action: str, *codes: int, operator: str = "In") -> dict[str, object]:
    return {"action": action, "exitCodes": {"operator": operator, "values": list(codes)}}


@pytest.mark.parametrize(
    ("fields", "code", "again"),
    [
        ({"restartPolicy": "Always"}, 0, True),
        ({"restartPolicy": "OnFailure"}, 0, False),
        ({"restartPolicy": "Never", "restartPolicyRules": [rule("Restart", 42)]}, 42, True),
        ({"restartPolicy": "Never", "restartPolicyRules": [rule("Restart", 42)]}, 1, False),
        ({"restartPolicy": "Never", "restartPolicyRules": [rule("Restart", 1, operator="NotIn")]}, 2, True),
    ],
)
def test_a_container_may_have_a_policy_and_rules_of_its_own(fields: dict[str, object], code: int, again: bool) -> None:
    a_pod = pod(container("web", **fields), container("other"), policy="Never")
    assert plan(a_pod, runtime(ran("web", EXITED, code), ran("other"))).start == (["web"] if again else [])


def test_a_rule_may_begin_the_whole_pod_anew() -> None:
    a_pod = pod(
        container("web", restartPolicy="Never", restartPolicyRules=[rule("RestartAllContainers", 42)]),
        container("other"),
    )
    actions = plan(a_pod, runtime(ran("web", EXITED, 42), ran("other")))
    assert (actions.restart_all, actions.start, actions.kill_pod) == ("web", [], False)
    assert plan(a_pod, runtime(ran("web", EXITED, 1), ran("other"))).restart_all == ""


def test_a_sandbox_is_replaced_if_it_has_a_twin_the_wrong_network_or_no_address():
    good = Sandbox("s1", 1, True, ips=("10.0.0.2",))
    for sandboxes in (
        (good, good),
        (Sandbox("s1", 1, True, ips=good.ips, host_network=True),),
        (Sandbox("s1", 1, True),),
    ):
        state = PodRuntime("1234", sandboxes=sandboxes, containers=(ran("web"),))
        actions = plan(pod(), state)
        assert (actions.create_sandbox, actions.attempt, actions.killed(state)) == (True, 2, {"web"})


def test_an_init_container_in_an_unknown_state_is_killed_before_it_runs_again():
    state = runtime(ran("init", UNKNOWN))
    for init in (container("init"), sidecar("init")):
        actions = plan(pod(init=[init]), state)
        assert (actions.kill_pod, actions.killed(state), actions.start_init, actions.start) == (
            False,
            {"init"},
            ["init"],
            [],
        )
    never = pod(init=[sidecar("proxy"), container("init")], policy="Never")
    assert plan(never, state) == PodActions(kill_pod=True, sandbox_id="s0")


def test_init_containers_that_the_runtime_has_lost_do_not_run_again_if_a_later_one_has_begun() -> None:
    a_pod = pod(init=[container("one"), container("two"), container("three")])
    assert plan(a_pod, runtime(ran("two"))).start_init == []
    assert plan(a_pod, runtime(ran("two", EXITED))).start_init == ["three"]


def test_a_crashed_container_waits_for_its_crashed_sidecar() -> None:
    actions = plan(pod(init=[sidecar("proxy")]), runtime(ran("proxy", EXITED, 1), ran("web", EXITED, 1)))
    assert (actions.start_init, actions.start) == (["proxy"], [])


def test_a_sidecar_that_is_replaced_has_still_started() -> None:
    actions = plan(pod(init=[sidecar("proxy")]), runtime(ran("proxy")), liveness={"proxy-0": Result.FAILURE})
    assert (actions.start_init, actions.start) == (["proxy"], ["web"])


def test_only_the_pods_restart_policy_decides_whether_a_lost_sandbox_is_replaced() -> None:
    lost = runtime(ran("web", EXITED, 1), ready=False)
    assert not plan(pod(container("web", restartPolicy="Always"), policy="Never"), lost).create_sandbox
    assert plan(pod(container("web", restartPolicy="Never")), lost).start == ["web"]
