"""The judge of copies draws repeatable trials, waits while a cluster is busy, and tells a false pass from a mistake."""

import pytest

from judging.copies import nights, outcomes, records, replaying, trials
from judging.copies.manifests import Fault
from judging.copies.outcomes import Outcome, View
from judging.copies.trials import Action

HARDWARE = trials.Hardware("server1", ("server2", "server3", "server4"), cpu_millis=2000, memory_mib=8000)
DRAIN = Action(["server2"])
LOSS = Action(["server2"], zone="b")
HELD = Outcome(False, ["shop/web"], 1, {"web": 2})
NIGHT = nights.Night(["server2"], [], [nights.KNOWN], [])


def pod(app, node="server2", ready=True, owner="ReplicaSet", waiting=None, **metadata):
    conditions = [{"type": "Ready", "status": str(ready)}]
    if not node:
        conditions = [{"type": "PodScheduled", "status": "False", "reason": "Unschedulable"}]
    metadata |= {"name": app, "namespace": "shop", "uid": app, "labels": {"app": app}}
    return {
        "kind": "Pod",
        "metadata": {**metadata, "ownerReferences": [{"kind": owner, "name": f"{app}-5d8f", "uid": f"owner of {app}"}]},
        "spec": {"nodeName": node},
        "status": {"conditions": conditions, "containerStatuses": [{"state": {"waiting": {"reason": waiting}}}]},
    }


def budget(app, allowed=0, namespace="shop"):
    return {
        "kind": "PodDisruptionBudget",
        "metadata": {"name": app, "namespace": namespace},
        "spec": {"selector": {"matchLabels": {"app": app}}},
        "status": {"disruptionsAllowed": allowed},
    }


def job(app):
    return {"kind": "Job", "metadata": {"name": app, "uid": f"owner of {app}"}, "spec": {"parallelism": 1}}


def test_a_seed_determines_its_trial() -> None:
    assert trials.generate(7, HARDWARE).objects == trials.generate(7, HARDWARE).objects
    assert trials.generate(7, HARDWARE).objects != trials.generate(8, HARDWARE).objects


def test_every_trial_leaves_a_worker_open_and_spares_the_control_plane() -> None:
    for seed in range(200):
        trial = trials.generate(seed, HARDWARE)
        cordoned = [command[1] for command in trial.later if command[0] == "cordon"]
        assert set(HARDWARE.workers) - {*trial.action.nodes, *cordoned, trial.tainted}
        assert trial.action.zone not in trial.node_labels["server1"].values()


def test_only_the_budgets_of_pods_that_stay_on_the_node_hold() -> None:
    pods = [pod("web"), pod("web", node=None), pod("api", node="server3"), pod("agent", owner="DaemonSet")]
    pods.append(pod("mail", deletionTimestamp="2026-01-01T00:00:00Z"))
    budgets = [*map(budget, ("web", "api", "agent", "mail")), budget("web", namespace="data")]
    ready = {"web": 1, "api": 1, "agent": 1, "mail": 0}
    assert View(pods + budgets).outcome(DRAIN, drain_ends=False) == Outcome(False, ["shop/web"], 1, ready)


@pytest.mark.parametrize(
    ("items", "action", "is_busy"),
    [
        ([pod("web"), budget("web")], DRAIN, False),
        ([pod("web"), budget("web", allowed=1)], DRAIN, True),
        ([pod("web"), budget("web"), pod("web", "server3", ready=False)], DRAIN, True),
        ([pod("web"), budget("web"), pod("web", node=None)], DRAIN, False),
        ([pod("typo", ready=False, waiting="ContainerCreating")], None, True),
        ([pod("typo", ready=False, waiting="ImagePullBackOff")], None, False),
        ([job("train")], None, True),
        ([job("train"), pod("train", owner="Job")], None, False),
        ([pod("web", ready=False)], LOSS, True),
        ([pod("web", ready=False, deletionTimestamp="2026-01-01T00:00:00Z")], LOSS, False),
    ],
)
def test_a_cluster_is_busy_while_something_is_bound_to_change(items, action, is_busy: bool) -> None:
    work = View(items).unfinished_work({"typo": Fault.CANNOT_PULL}, action, is_draining=action is DRAIN)
    assert any(work) is is_busy


@pytest.mark.parametrize(
    ("copy", "agrees", "is_false_pass"),
    [
        (Outcome(False, ["shop/web"], 1, {"web": 0}), True, False),
        (Outcome(True, [], 1, {}), False, True),
        (Outcome(False, ["shop/api"], 1, {}), False, True),
        (Outcome(False, ["shop/web"], 0, {}), False, True),
        (Outcome(False, ["shop/api", "shop/web"], 1, {}), False, False),
        (Outcome(False, ["shop/web"], 2, {}), False, False),
    ],
)
def test_a_false_pass_is_a_difference_towards_hope(copy: Outcome, agrees: bool, is_false_pass: bool) -> None:
    assert outcomes.agree(HELD, copy) is agrees
    assert outcomes.is_false_pass(HELD, copy) is is_false_pass


def test_the_copies_pass_with_28_of_30_and_no_silent_false_pass() -> None:
    record = records.Record(1, DRAIN, {}, HELD, NIGHT)
    right = [replaying.Replay(record, HELD)] * 28
    failed = replaying.Replay(record, None)
    hopeful = Outcome(True, [], 0, {})
    assert replaying.passes([*right, failed, replaying.Replay(record, hopeful, caveats=["a guess"])])
    assert not replaying.passes([*right, failed, replaying.Replay(record, hopeful)])
    assert not replaying.passes([*right[1:], failed, failed, failed])


def test_only_finished_trials_count_as_recorded(tmp_path) -> None:
    record = records.Record(4, LOSS, {"typo": Fault.CANNOT_PULL}, HELD, NIGHT)
    for name in ("4", "5.partial", "6.discarded"):
        (tmp_path / name).mkdir()
        records.save(record, tmp_path / name)
    assert records.recorded_seeds(tmp_path) == [4]
    assert records.load(tmp_path / "4") == record


def test_a_workload_reaches_zero_if_no_pod_of_it_serves_for_a_moment() -> None:
    def replacement(app):
        made = pod(app, node="server3")
        made["metadata"]["uid"] = "new"
        return {"type": "ADDED", "object": made}

    def evicted(app):
        return {"type": "MODIFIED", "object": pod(app, deletionTimestamp="now")}

    before = [pod("early"), pod("late"), pod("crashing"), pod("unready", ready=False), pod("batch", owner="Job")]
    events = [replacement("early"), *map(evicted, ("early", "late", "crashing", "batch")), replacement("late")]
    faults = {"crashing": Fault.CRASHES}
    assert nights.reaching_zero(before, events, [], faults) == {"deployment/shop/late"}
    assert nights.reaching_zero(before, [], ["server2"], faults) == {"deployment/shop/early", "deployment/shop/late"}


def test_a_rehearsal_agrees_only_with_the_same_verdict_and_the_same_workloads() -> None:
    hanging = nights.Night(["server2"], ["server2"], [], [])
    assert nights.mark(NIGHT, "works", [nights.KNOWN]) == nights.AGREES
    assert nights.mark(NIGHT, "works", []) == nights.DIFFERENT
    assert nights.mark(NIGHT, "fails", [nights.KNOWN]) == nights.DIFFERENT
    assert nights.mark(hanging, "works", []) == nights.FALSE_PASS
    assert nights.mark(hanging, "undecided", []) == nights.UNDECIDED
