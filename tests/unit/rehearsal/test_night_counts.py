"""How a drain or an outage counts ready pods, and which findings follow from the counts. No simulation runs here."""

import pytest

from harness.samples import nights
from harness.samples.originals import CRASHING, UNPULLED, UNREADY, Original, ago, running, terminated, waiting
from kubette.apimachinery import meta
from kubette.rehearsal.night import causes, chance, outcome
from kubette.rehearsal.night.outcome import Shortage
from kubette.rehearsal.night.workloads import State, Tally
from kubette.rehearsal.report import Dip

WEB = "deployment/default/web"
FULL = "0/2 nodes are available: 2 Insufficient cpu."


@pytest.fixture
def original() -> Original:
    return nights.cluster("a b")


def at_rest(original: Original) -> Tally:
    tally = Tally(original.survey(), original.record())
    for pod in original.of("Pod"):
        tally.note(pod, is_gone=False)
    tally.begin_wave()
    return tally


def unscheduled(pod: dict, message: str = FULL, **spec) -> dict:
    """Return a replacement that finds no node."""
    status = {"conditions": [{"type": "PodScheduled", "status": "False", "message": message}]}
    metadata = pod["metadata"] | {"uid": f"new-{meta.uid(pod)}"}
    return {"metadata": metadata, "spec": pod["spec"] | {"nodeName": "", **spec}, "status": status}


def test_only_pods_that_serve_count_as_ready(original) -> None:
    _, leaving, finished, unready, crashing = original.deployment("web", ["a"] * 5)
    leaving["metadata"]["deletionTimestamp"] = ago(0)
    finished["status"]["phase"] = "Failed"
    meta.condition(unready, "Ready")["status"] = "False"
    crashing["status"]["containerStatuses"][0] |= running(since_s=2, restartCount=9, lastState=terminated(3))
    tally = at_rest(original)
    counts = {state: tally.count(WEB, state) for state in State if tally.count(WEB, state)}
    assert counts == {State.READY: 1, State.STOPPING: 1, State.UNREADY: 2}
    assert tally.pods(WEB, State.STOPPING) == [leaving]


def test_a_pod_belongs_to_the_workload_that_a_user_would_name(original) -> None:
    original.deployment("web", ["a"])
    original.pod("bare", "a")
    original.static_pod("etcd", "a")
    original.job("report-1", "a", original.cron_job("report"))
    original.job("backup", "a", original.cache("cache"))
    assert at_rest(original).workloads() == [
        *("cronjob/default/report", WEB, "job/default/backup", "node/kube-system/etcd-a", "pod/default/bare")
    ]


def test_a_change_is_progress_only_the_first_time(original) -> None:
    (pod,) = original.deployment("web", ["a"])
    tally = at_rest(original)
    assert (tally.note(pod, is_gone=False), tally.before) == (False, {})
    assert [tally.note(pod, is_gone) for is_gone in (True, False, True, False)] == [True, True, False, False]
    assert (tally.before, tally.lowest) == ({WEB: 1}, {WEB: 0})


def test_an_outage_takes_only_the_pods_of_its_nodes(original) -> None:
    original.deployment("web", ["a", "b"])
    original.deployment("zonal", ["a", "a"])
    original.deployment("far", ["b"])
    original.deployment("broken", ["a"], CRASHING)
    original.job("training", "a")
    tally = at_rest(original)
    tally.lose({"a"})
    short = outcome.shortages(tally, {})
    assert list(short) == [WEB, "deployment/default/zonal"]
    dips = outcome.dips(tally, short, set(), is_drain=False)
    assert dips == [Dip(WEB, 2, 1, 1, "not evicted"), Dip("deployment/default/zonal", 2, 0, 0, "not evicted")]
    (finding,) = outcome.findings(dips, short, is_drain=False)
    assert (finding.severity, finding.name) == ("fails", "stays-down:deployment/default/zonal")
    assert finding.cause.startswith("It is down until its node is back.")


@pytest.mark.parametrize(
    ("replicas", "replaced", "preempted", "is_drain", "label", "cause"),
    [
        (2, 1, set(), True, "", ""),
        (2, 1, {WEB}, True, "preemption", ""),
        (1, 1, {WEB}, True, "preemption", "a higher priority"),
        (1, 1, set(), False, "one replica", "only one ready pod"),
        (2, 2, set(), True, "no budget keeps one", "evicted at once"),
        (2, 2, set(), False, "not spread", "lost together"),
    ],
)
def test_a_workload_that_comes_back_fails_only_if_it_has_reached_zero(
    original, replicas, replaced, preempted, is_drain, label, cause
) -> None:
    pods = original.deployment("web", ["a"] * replicas)
    tally = at_rest(original)
    for is_gone in (True, False):
        for pod in pods[:replaced]:
            tally.note(pod, is_gone)
    assert outcome.shortages(tally, {}) == {}
    dips = outcome.dips(tally, {}, preempted, is_drain)
    assert dips == [Dip(WEB, replicas, replicas - replaced, replicas, label)]
    found = [(one.severity, one.rule, cause in one.cause) for one in outcome.findings(dips, {}, is_drain)]
    assert found == ([("fails", "down", True)] if cause else [])


@pytest.mark.parametrize(
    ("lowest", "while_away", "after", "expected"),
    [
        (0, 0, 0, ["stays-down: It is down and stays down when the node is back"]),
        (0, 0, 2, ["stays-down: It is down until its node is back"]),
        (0, 1, 2, ["down: It is down until a replacement is ready"]),
        (1, 1, 1, ["stays-short: It is left with 1 of its 2 ready pods"]),
        (1, 1, 2, []),
        (1, 2, 1, []),
    ],
)
def test_a_drain_says_whether_the_nodes_return_ends_a_shortage(lowest, while_away, after, expected) -> None:
    short = {WEB: Shortage(while_away, causes._NOT_REPLACED)} if while_away < 2 else {}
    found = outcome.findings([Dip(WEB, 2, lowest, after, "")], short, is_drain=True)
    assert [f"{one.rule}: {one.cause.partition('.')[0]}" for one in found] == expected


@pytest.mark.parametrize(
    ("state", "refusal", "label", "detail"),
    [
        (CRASHING, "", "pods that fail", "(the container main crashes)"),
        (waiting("ContainerCreating"), "", "pods that fail", "(a volume cannot be attached or mounted)"),
        (UNPULLED, "", "pods that fail", "(ImagePullBackOff: Back-off pulling image)"),
        (UNREADY, "", "pods that fail", "(a probe, a readiness gate or an init container does not pass)"),
        (UNREADY, "Error creating: failed calling webhook", "a webhook", "(failed calling webhook)"),
        (running(), "Error creating: exceeded quota", "a quota", "(exceeded quota)"),
        (running(), "Error creating: violates PodSecurity", "admission", "(violates PodSecurity)"),
        (running(), "", "not replaced", "creates no replacement"),
    ],
)
def test_a_shortage_has_the_cause_that_its_pods_show(original, state, refusal, label, detail) -> None:
    original.deployment("web", ["a"], state)
    cause = causes.of_shortage(at_rest(original), WEB, refusal)
    assert cause.label == label
    assert detail in cause.text


def test_a_pod_that_stays_terminating_is_not_replaced(original) -> None:
    (pod,) = original.deployment("web", ["a"])
    pod["metadata"]["deletionTimestamp"] = ago(0)
    assert causes.of_shortage(at_rest(original), WEB, "").label == "stuck on a lost node"


@pytest.mark.parametrize(("zone", "label"), [("a", "a local volume"), ("", "no room")])
def test_only_a_volume_with_an_affinity_ties_a_pod(original, zone, label) -> None:
    original.volume("data", "a", zone)
    (pod,) = original.deployment("web", ["a"])
    tally = at_rest(original)
    tally.note(unscheduled(pod, volumes=[{"name": "data", "persistentVolumeClaim": {"claimName": "data"}}]), False)
    assert causes.of_shortage(tally, WEB, "").label == label


@pytest.mark.parametrize(
    ("message", "priority", "winner", "is_luck"),
    [
        (FULL, 0, "other", True),
        (FULL, -1, "other", False),
        (FULL, 0, WEB, False),
        ("0/2 nodes are available: 2 node(s) had untolerated taints.", 0, "other", False),
    ],
)
def test_the_last_room_is_won_by_luck_only_against_an_equal(original, message, priority, winner, is_luck) -> None:
    (pod,) = original.deployment("web", ["a"])
    tally = at_rest(original)
    tally.note(pod, is_gone=True)
    tally.note(unscheduled(pod, message, priority=priority), is_gone=False)
    found = chance.of_room(tally, outcome.shortages(tally, {}), {winner: pod})
    assert [one.name for one in found] == (["race-for-room:nodes"] if is_luck else [])


def test_only_an_operators_pods_that_nothing_spreads_are_left_to_chance(original) -> None:
    original.deployment("web", ["a", "b"])
    original.pod("bare", "a")
    original.generated(original.cache("single"), ["a"])
    apart = {"affinity": {"podAntiAffinity": {"preferredDuringSchedulingIgnoredDuringExecution": [{}]}}}
    for name, spec in {"loose": {}, "apart": apart, "spread": {"topologySpreadConstraints": [{}]}}.items():
        original.generated(original.cache(name), ["a", "b"], spec=nights.sized("1", **spec))
    tally = at_rest(original)
    found = chance.of_placement(tally, {tally.workload_of(pod): pod for pod in original.of("Pod")}.items())
    assert [one.name for one in found] == ["left-to-chance:cache/default/loose"]
