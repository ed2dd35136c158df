"""What a drain's card says for pods and budgets that are slow to arrange in a cluster."""

import pytest

from harness.samples.originals import CRASHING, TAKEN_AT, UNREADY, Original, ago, running
from kubette.api.releases import NEWEST_MINOR
from kubette.tools.ui import api_watch, drain_cards, summaries
from kubette.tools.ui.things import Things

KINDS = {resource.kind: kind for resource, kind in api_watch.SHOWN.items()}


@pytest.fixture
def cluster():
    made = Original()
    made.node("a")["spec"]["unschedulable"] = True
    made.node("b")
    return made


def card(cluster):
    things = [summaries.of(KINDS[obj["kind"]], obj, NEWEST_MINOR) for obj in cluster.objects]
    (found,) = drain_cards.of(Things({thing.key: thing for thing in things}), TAKEN_AT)
    return found


def budget(cluster, healthy, needed, **spec):
    status = {"currentHealthy": healthy, "desiredHealthy": needed, "expectedPods": 2, "disruptionsAllowed": 0}
    cluster.budget("web", **spec)["status"] = status


@pytest.mark.parametrize(
    ("state", "stage", "said"),
    [
        (running(1, ready=False), drain_cards.CORDONED, "A replacement is on its way."),
        (UNREADY, drain_cards.STUCK, "Its pods do not become ready (a probe does not pass)."),
        (CRASHING, drain_cards.STUCK, "Its pods do not become ready (CrashLoopBackOff)."),
    ],
)
def test_a_budget_holds_a_pod_for_good_only_if_its_sibling_will_not_become_ready(cluster, state, stage, said):
    cluster.deployment("web", ["a"])
    cluster.pod("web-new", "b", cluster.named("ReplicaSet", "web-5d8f"), state, labels={"app": "web"})
    budget(cluster, healthy=1, needed=1)
    found = card(cluster)
    assert (found.stage, found.held) == (stage, 1)
    assert [each.text for each in found.obstacles] == [
        f"The budget default/web has no pod to spare (1 ready, 1 needed). {said}"
    ]


@pytest.mark.parametrize(
    ("needed", "policy", "held"), [(1, "IfHealthyBudget", 0), (2, "IfHealthyBudget", 1), (2, "AlwaysAllow", 0)]
)
def test_an_unready_pod_is_held_as_its_budgets_policy_says(cluster, needed, policy, held):
    cluster.deployment("web", ["a"], state=UNREADY)
    budget(cluster, healthy=1, needed=needed, unhealthyPodEvictionPolicy=policy)
    assert card(cluster).held == held


def test_kubectl_leaves_the_pods_of_a_daemon_set_alone_but_stops_at_its_orphans(cluster):
    for name in ("agent", "gone"):
        cluster.generated(cluster.add("apps/v1", "DaemonSet", name), ["a"])
    cluster.objects.remove(cluster.named("DaemonSet", "gone"))
    cluster.static_pod("etcd", "a")
    found = card(cluster)
    assert (found.title, found.total) == ("a is cordoned, and a drain fails", 1)
    assert found.obstacles[0].text.startswith("Its DaemonSet no longer exists.")


@pytest.mark.parametrize(
    ("due_s", "ready", "said"),
    [(0, "True", []), (60, "True", ["has long been Terminating"]), (0, "Unknown", ["the node is not ready"])],
)
def test_a_pod_that_stays_terminating_is_an_obstacle(cluster, due_s, ready, said):
    (pod,) = cluster.deployment("web", ["a"])
    pod["metadata"]["deletionTimestamp"] = ago(due_s)
    cluster.named("Node", "a")["status"]["conditions"][-1]["status"] = ready
    assert all(text in each.text for text, each in zip(said, card(cluster).obstacles, strict=True))
