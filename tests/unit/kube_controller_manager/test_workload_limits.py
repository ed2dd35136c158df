"""The plans of workloads and autoscalers, on both sides of their limits."""

import itertools
import json

import pytest

from harness.kube_api.control_plane_in_process import START, at, pod_spec, template
from kubette.apimachinery import meta
from kubette.kube_controller_manager import objects, pods, revisions
from kubette.kube_controller_manager.cronjob import plan as cron
from kubette.kube_controller_manager.daemonset import nodes as daemon_nodes
from kubette.kube_controller_manager.daemonset import plan as daemons
from kubette.kube_controller_manager.deployment import conditions, replica_sets, scaling
from kubette.kube_controller_manager.horizontal import behavior, replicas
from kubette.kube_controller_manager.job import backoff, indexes, tracking
from kubette.kube_controller_manager.job import plan as jobs
from kubette.kube_controller_manager.statefulset import plan as members


def pod(name="p", phase="Running", ready="True", since=-1000, node="n", metadata=None, **status):
    sidecar = {"name": "side", "restartPolicy": "Always", "resources": {"requests": {"cpu": "0"}}}
    condition = {"type": "Ready", "status": ready, "lastTransitionTime": at(since)}
    return {
        "metadata": {"name": name, "uid": name, "creationTimestamp": at(-2000), **(metadata or {})},
        "spec": pod_spec(cpu="1", nodeName=node, initContainers=[sidecar]),
        "status": {"phase": phase, "startTime": at(-2000), "conditions": [condition], **status},
    }


def names(found):
    return [meta.name(one) for one in found]


def test_pods_are_deleted_from_the_least_to_the_most_established():
    ordered = [
        pod(node=""),
        pod(phase="Pending"),
        pod(phase="Unknown"),
        pod(ready="False"),
        pod(since=-5),
        pod(containerStatuses=[{"restartCount": 1}]),
        pod(initContainerStatuses=[{"name": "side", "restartCount": 1}]),
        pod(metadata={"creationTimestamp": at(-100)}),
        pod(initContainerStatuses=[{"name": "init", "restartCount": 9}]),
    ]
    for first, second in itertools.pairwise(ordered):
        assert pods.deletion_rank(first, 1, START) < pods.deletion_rank(second, 1, START)
        assert pods.progress_rank(first) < pods.progress_rank(second)


def test_a_pod_is_available_from_the_very_second():
    assert [pods.is_available(pod(since=-10), wait_s, START) for wait_s in (10, 11)] == [True, False]
    assert [pods.next_available_in_s([pod(since=-10)], wait_s, START) for wait_s in (10, 11)] == [None, 1]


def test_a_condition_keeps_its_time_while_its_status_stays():
    old = {"type": "A", "status": "True", "reason": "Old", "lastTransitionTime": "then"}
    other = {"type": "B"}
    for status, moment in [("True", "then"), ("False", "now")]:
        new = {"type": "A", "status": status, "reason": "New", "lastTransitionTime": "now"}
        assert objects.replace_condition([old, other], new) == [new | {"lastTransitionTime": moment}, other]
        assert objects.set_condition([old, other], new) == [other, new | {"lastTransitionTime": moment}]


def deployment(count, **spec):
    strategy = {"rollingUpdate": {"maxSurge": 2, "maxUnavailable": 1}}
    return {"metadata": {}, "spec": {"replicas": count, "strategy": strategy, **spec}, "status": {"replicas": 6}}


def replica_set(name, count, available=0, **annotations):
    annotations = {f"deployment.kubernetes.io/{key}-replicas": str(value) for key, value in annotations.items()}
    return {
        "metadata": {"name": name, "uid": name, "annotations": annotations},
        "spec": {"replicas": count},
        "status": {"availableReplicas": available},
    }


def test_scaling_favours_the_new_set_and_a_saturated_one_ends_the_others():
    old = [replica_set("a", 3)]
    new = replica_set("b", 3, 3, desired=3)
    assert scaling.scale(deployment(3), new, old) == {"a": 0}
    assert scaling.scale(deployment(3), replica_set("b", 3, 2, desired=3), old) == {"a": 2, "b": 3}
    assert scaling.scale(deployment(5), new, old) == {"a": 3, "b": 4}
    assert scaling.scale(deployment(10), None, [*old, new]) == {"a": 6, "b": 6}
    assert scaling.scale(deployment(5, strategy={"type": "Recreate"}), new, old) == {}
    assert scaling.scale(deployment(5), None, [replica_set("a", 0), replica_set("b", 0)]) == {"b": 5}


def test_old_sets_lose_their_unavailable_pods_first():
    old = [replica_set("a", 2, 2), replica_set("b", 3, 1)]
    for available, sizes in [(0, {"b": 2}), (1, {"b": 1}), (2, {"a": 1, "b": 1})]:
        new = replica_set("c", 2, available)
        assert scaling.shrink_old(deployment(5), new, old, [*old, new]) == sizes


def test_any_step_forward_is_progress():
    before = {"replicas": 5, "updatedReplicas": 2, "readyReplicas": 3, "availableReplicas": 2}
    for change in (
        {"replicas": 4},
        {"replicas": 6, "updatedReplicas": 3},
        {"readyReplicas": 4},
        {"availableReplicas": 3},
    ):
        assert conditions.is_progressing({"status": before}, before | change)
        assert not conditions.is_progressing({"status": before | change}, before)


def test_a_reused_set_remembers_as_many_revisions_as_fit():
    existing = {replica_sets.REVISION: "10", replica_sets.REVISION_HISTORY: ",".join("1" * 1000)}
    found = replica_sets.annotations_of_new(deployment(1), existing, 12, exists=True)
    assert found == {replica_sets.REVISION: "12", replica_sets.REVISION_HISTORY: "1," * 999 + "10"}


def test_the_next_step_of_a_daemon_update_depends_on_all_nodes():
    """A pod is named for its node and its revision, and ends in `!` if it is not ready. Only a and b want one."""
    nodes = [{"metadata": {"name": name}} for name in "ab"]
    for surge, given, created, deleted in [
        (0, "b1", [], []),
        (0, "a1! b1", [], ["a1!"]),
        ("10%", "a1 b1", ["a"], []),
        (1, "a1 a1! b1", [], []),
        (1, "a1 a2 b1", ["b"], ["a1"]),
        (1, "a2 b2 c1", [], ["c1"]),
        (1, "a2 b2! c1", [], []),
        (1, "a2 b2! c1!", [], ["c1!"]),
    ]:
        strategy = {"rollingUpdate": {"maxSurge": surge, "maxUnavailable": 0}}
        daemon_set = {"metadata": {}, "spec": {"template": template(), "updateStrategy": strategy}}
        owned = [
            pod(
                name,
                node=name[0],
                ready=str("!" not in name),
                metadata={"labels": {"controller-revision-hash": name[1]}},
            )
            for name in given.split()
        ]
        plan = daemons.plan_update(daemon_set, nodes, owned, "2", START)
        assert (plan.create, names(plan.delete)) == (created, deleted), given


def test_a_daemon_needs_the_pod_network_unless_it_uses_the_hosts():
    node = {
        "metadata": {"name": "a"},
        "spec": {"taints": [{"key": "node.kubernetes.io/network-unavailable", "effect": "NoSchedule"}]},
    }
    for spec, expected in [
        ({"hostNetwork": True}, (True, True)),
        ({"nodeName": "a"}, (False, True)),
        ({"nodeName": "b"}, (False, False)),
    ]:
        assert daemon_nodes.should_run({"spec": {"template": template(**spec)}}, node) == expected


def test_the_claims_of_surplus_members_are_seen_to_before_any_is_deleted():
    for policy, readiness, deleted in [
        ("Parallel", (False, False), [1, 0]),
        ("OrderedReady", (False, False), []),
        ("OrderedReady", (True, False), [1]),
        ("OrderedReady", (False, True), [1]),
    ]:
        owned = [pod(f"s-{number}", ready=str(ready)) for number, ready in enumerate(readiness)]
        stateful_set = {"metadata": {"name": "s"}, "spec": {"replicas": 0, "podManagementPolicy": policy}}
        steps = list(itertools.chain(*members.plan_set(stateful_set, owned, "", "", START).stages))
        assert steps == [*map(members.Repair, owned[::-1]), *(members.Delete(owned[number]) for number in deleted)]


def job(**spec):
    return {"metadata": {}, "spec": {"template": template(), **spec}}


def worker(name, **fields):
    return pod(
        name, metadata={"finalizers": [tracking.FINALIZER], "annotations": {indexes.ANNOTATION: name[0]}}, **fields
    )


def test_a_job_discards_the_pods_of_duplicate_and_invalid_indexes():
    owned = [worker("0-slow", ready="False"), worker("0"), worker("2"), worker("3"), worker("x")]
    plan = jobs.plan_job(job(completionMode="Indexed", completions=3, parallelism=9), owned, True, START)
    assert (sorted(names(plan.discard)), plan.create) == (["0-slow", "3", "x"], [])
    assert [plan.status[name] for name in ("active", "ready", "terminating")] == [2, 2, 3]


def test_a_job_notes_at_most_500_pods_at_once_and_reports_too_many_successes():
    owned = [worker(str(number), phase="Succeeded") for number in range(501)]
    assert len(jobs.plan_job(job(), owned, True, START, backoff.Record()).release) == 500
    plan = jobs.plan_job(job(completions=1) | {"status": {"succeeded": 2}}, [], True, START)
    assert [event.reason for event in plan.events] == ["TooManySucceededPods", "Completed"]


def test_a_pod_ended_when_the_best_evidence_says():
    def ended(seconds):
        return [{"name": "side", "state": {"terminated": {"finishedAt": at(seconds)}}}]

    assert backoff.finished_at(pod(containerStatuses=ended(3), initContainerStatuses=ended(2))) == START + 3
    assert backoff.finished_at(pod(containerStatuses=[*ended(1), {}], ready="False", since=4)) == START + 4
    assert (
        backoff.finished_at(pod(metadata={"deletionTimestamp": at(35), "deletionGracePeriodSeconds": 30})) == START + 5
    )
    assert backoff.finished_at(pod()) == START - 2000


def test_a_schedule_gives_its_last_and_its_next_start():
    def due(schedule, seconds):
        found = cron.due({"metadata": {"creationTimestamp": at(0)}, "spec": {"schedule": schedule}}, START + seconds)
        return found.at and found.at - START, found.missed, found.next_at - START

    assert due("@every 90s", 89) == (None, 0, 90)
    assert due("@every 90s", 180) == (180, 2, 270)
    assert due("TZ=Asia/Tokyo 0 10 ? * *", 3600) == (3600, 1, 90000)
    assert due("@hourly", 200 * 3600) == (200 * 3600, 200, 201 * 3600)
    for schedule in ("@every day", "0 0 1 13 *", "0 0 32 1 *", "0 0"):
        with pytest.raises(cron.ScheduleError, match="unparseable"):
            due(schedule, 0)
    assert [cron.is_too_late({"spec": {"startingDeadlineSeconds": 5}}, 10, now) for now in (15, 16)] == [False, True]


def test_the_cpu_of_a_pod_counts_once_it_has_started():
    given = [
        pod("failed", "Failed"),
        pod("leaving", metadata={"deletionTimestamp": at(0)}),
        pod("unstarted", startTime=None),
        pod("just ready", startTime=at(-299), since=-59),
        pod("ready for a window", startTime=at(-299), since=-60),
        pod("initialized", startTime=at(-300), since=-1),
        pod("never ready", ready="False", since=-1971),
        pod("once ready", ready="False", since=-1970),
    ]
    values = dict.fromkeys(names(given), replicas.Value(1, START))
    found = replicas.group(given, values, "cpu", replicas.Settings(START))
    assert found == replicas.Groups(3, {"unstarted", "just ready", "never ready"}, set(), {"failed", "leaving"})


def test_pods_without_a_usable_value_damp_a_change():
    settings = replicas.Settings(START)
    for milli, phase, current, expected in [
        (200, "Running", 4, 3),
        (200, "Pending", 4, 1),
        (200, "Running", 2, 2),
        (1000, "Running", 4, 4),
        (1500, "Pending", 4, 4),
        (3000, "Pending", 4, 6),
        (3000, "Running", 9, 9),
    ]:
        arguments = (
            [pod("a"), pod("b"), pod("c", phase), pod("d", phase)],
            dict.fromkeys("ab", replicas.Value(milli)),
            "cpu",
            settings,
        )
        assert replicas.by_average(current, 1000, *arguments).replicas == expected, (milli, phase)
        assert replicas.by_utilization(current, 100, *arguments).replicas == expected, (milli, phase)
    for given, container, message in [
        ([], "", "no pods"),
        ([pod("a", "Pending")], "", "might be unready"),
        ([pod("b")], "", "matched known pods"),
        ([pod("a")], "x", "container x not found"),
    ]:
        with pytest.raises(replicas.NoMetrics, match=message):
            replicas.by_utilization(1, 100, given, {"a": replicas.Value(1)}, "cpu", settings, container)


def test_policies_count_from_the_start_of_their_period():
    policies = [
        {"type": "Pods", "value": 3, "periodSeconds": 60},
        {"type": "Percent", "value": 50, "periodSeconds": 60},
    ]
    for selected, expected in [("Max", [5, 15]), ("Min", [7, 13]), ("Disabled", [11, 11])]:
        rules = {"selectPolicy": selected, "policies": policies}
        spec = {"maxReplicas": 99, "behavior": {"scaleUp": rules, "scaleDown": rules}}
        history = behavior.History(changes=[(40, 4), (41, 1)])
        outcomes = [behavior.normalize(spec, history, 11, desired, 100, 0) for desired in (1, 50)]
        assert [one.replicas for one in outcomes] == expected
        assert [(one.limited, one.limit[0]) for one in outcomes] == [(True, "ScaleDownLimit"), (True, "ScaleUpLimit")]


def test_a_job_starts_only_as_many_pods_as_its_parallelism_and_its_successes_leave():
    indexed = job(completionMode="Indexed", completions=9, parallelism=3)
    assert jobs.plan_job(indexed, [worker("1")], True, START).create == [0, 2]
    assert jobs.plan_job(indexed, [worker("1")], False, START).create == []
    for phase, created in [("Running", 1), ("Succeeded", 0)]:
        plan = jobs.plan_job(job(parallelism=3), [worker("a"), worker("b", phase=phase)], True, START)
        assert (len(plan.create), plan.discard, plan.status.get("conditions")) == (created, [], None)


def test_a_revision_has_sorted_keys_and_no_empty_creation_time():
    volumes = [{"volumeClaimTemplate": {"spec": {}}}]
    template = {"spec": {"volumes": volumes, "os": None}, "metadata": {"creationTimestamp": None}}
    assert json.dumps(revisions.canonical(template)) == (
        '{"metadata": {}, "spec": {"os": null, "volumes": [{"volumeClaimTemplate": {"metadata": {}, "spec": {}}}]}}'
    )
