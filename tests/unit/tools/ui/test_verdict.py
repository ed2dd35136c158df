"""The page's top line, and what it takes for stale or absent."""

import dataclasses

import pytest

from kubette.api.releases import NEWEST_MINOR
from kubette.apimachinery.timestamps import format_time
from kubette.tools.chaos.names import ELECTED
from kubette.tools.ui import confirmations, counts, summaries, things, trials, verdict
from kubette.tools.ui.world import World

NOW = 1_800_000_000.0
RUNNING = {"running": {"startedAt": format_time(NOW - 600)}}


def pod(name, node="node01", ready=True, state=RUNNING, age_s=600, phase="Running", probe=None, **container):
    metadata = {
        "name": name,
        "namespace": "lab",
        "creationTimestamp": format_time(NOW - age_s),
        "ownerReferences": [{"kind": "ReplicaSet", "name": "shop-abc", "controller": True}],
    }
    status = {
        "phase": phase,
        "conditions": [{"type": "Ready", "status": str(ready)}],
        "containerStatuses": [{"name": "shop", "ready": ready, "state": state, **container}],
    }
    spec = {"nodeName": node, "containers": [{"name": "shop", "readinessProbe": probe}]}
    return {"metadata": metadata, "spec": spec, "status": status}


def starting(name, age_s=0, **more):
    return pod(name, ready=False, state={"running": {"startedAt": format_time(NOW - age_s)}}, age_s=age_s, **more)


def lease(namespace, name, renewed_at, duration_s):
    spec = {"renewTime": format_time(renewed_at), "leaseDurationSeconds": duration_s}
    return {"metadata": {"name": name, "namespace": namespace}, "spec": spec}


class Page:
    """A healthy cluster with two nodes and a shop of two pods, as the page's server sees it."""

    def __init__(self):
        self.now = NOW
        self.world = World(NOW)
        self.renewals = confirmations.Renewals()
        self.judge = verdict.Judge()
        self.silent = set()
        self.put(things.Api())
        self.put(things.Member(name="node01", role="leader", term=2))
        self.put(things.ReplicaSet(name="shop-abc", namespace="lab", created=0, owner="deployment/lab/shop"))
        for name in ("node01", "node02"):
            self.put(
                things.Machine(
                    name=name, node=name, role="worker", address="", state="running", reason="", started_at=NOW - 3600
                )
            )
            self.node(name)
        self.shop(pod("shop-1"), pod("shop-2", "node02"))
        assert self.after(1) == {"ok"}

    def put(self, thing):
        self.world.put(thing, self.now)

    def change(self, key, **changes):
        self.put(dataclasses.replace(self.world.things[key], **changes))

    def add(self, kind, obj):
        self.put(summaries.of(kind, obj, NEWEST_MINOR))

    def node(self, name, ready=True, **labels):
        status = {"conditions": [{"type": "Ready", "status": str(ready)}]}
        self.add(things.Node, {"metadata": {"name": name, "labels": labels}, "status": status})

    def shop(self, *pods, wanted=2):
        self.world.replace(things.Pod, [summaries.of(things.Pod, one, NEWEST_MINOR) for one in pods], self.now)
        metadata = {"name": "shop", "namespace": "lab"}
        self.add(things.Deployment, {"metadata": metadata, "spec": {"replicas": wanted}})

    def after(self, seconds, unknown=""):
        """Let time pass, and return the levels that the line has had."""
        levels = set()
        for _ in range(seconds):
            self.now += 1
            for name in {"node01", "node02"} - self.silent:
                self.renewals.note(lease("kube-node-lease", name, self.now, 40), self.now)
            for name in set(ELECTED) - self.silent:
                self.renewals.note(lease("kube-system", name, self.now, 15), self.now)
            self.world.replace(things.Stale, confirmations.stale(self.world.things, self.renewals, self.now), self.now)
            self.world.replace(things.Expired, confirmations.expired(self.renewals, self.now), self.now)
            self.said = self.judge.judge(self.world.things, self.now, unknown)
            levels.add(self.said.level)
        return levels

    @property
    def line(self):
        return " ".join([self.said.headline, *(problem.text for problem in self.said.problems)])


@pytest.fixture
def page():
    return Page()


def test_a_rollout_an_election_and_a_failed_attempt_of_a_job_raise_no_alarm(page):
    page.shop(pod("shop-1"), starting("shop-3"), pod("old", phase="Failed", ready=False, state={}))
    page.change("member/node01", role="no leader")
    assert page.after(2) == {"ok"}
    page.change("member/node01", role="leader")
    assert page.after(25) == {"ok"}


def test_a_workload_that_starts_slowly_is_neither_green_nor_an_alarm_until_its_probes_allow_no_more(page):
    probe = {"initialDelaySeconds": 100, "periodSeconds": 10}
    page.shop(starting("shop-1", probe=probe), starting("shop-2", probe=probe))
    page.after(4)
    assert page.after(120) == {"busy"}
    page.after(30)
    assert page.line == "An application is down. The deployment lab/shop has 0 of 2 pods ready. 2 pods are not ready."


def test_a_workload_that_has_failed_stays_down_while_new_pods_try(page):
    page.shop(pod("shop-1", ready=False), pod("shop-2", ready=False))
    page.after(4)
    page.shop(starting("shop-3"), starting("shop-4"))
    assert page.after(10) == {"failing"}
    page.shop(pod("shop-3"), pod("shop-4"))
    assert page.after(1) == {"ok"}


def test_pods_without_processes_do_not_count_as_ready(page):
    running = {("node02", "lab/shop-2", "shop"), ("node02", "lab/shop-1", "shop")}
    absent = confirmations.absent(page.world.things, running)
    assert [(one.path, one.machine, one.containers) for one in absent] == [("lab/shop-1", "node01", ["shop"])]
    page.world.replace(things.Absent, confirmations.absent(page.world.things, set()), page.now)
    page.after(4)
    assert page.line == (
        "An application is down. The deployment lab/shop has 0 of 2 pods ready. "
        "2 pods are said to run, and have no process."
    )


def test_the_pods_of_a_paused_machine_still_have_their_processes(page):
    page.change("machine/node01", state="paused")
    page.change("machine/node02", state="off")
    assert [one.name for one in confirmations.absent(page.world.things, set())] == ["shop-2"]


@pytest.mark.parametrize("has_noticed", [False, True])
def test_the_pods_of_a_dead_machine_are_missed_once_whether_or_not_the_api_has_noticed(page, has_noticed):
    lost = [pod(name, ready=not has_noticed) for name in ("shop-1", "shop-2")]
    page.shop(*lost, pod("shop-3", "node02"), wanted=3)
    page.world.replace(
        things.Absent, confirmations.absent(page.world.things, {("node02", "lab/shop-3", "shop")}), page.now
    )
    page.after(10)
    assert page.line.startswith("An application is degraded. The deployment lab/shop has 1 of 3 pods ready.")


def test_a_workload_that_is_down_is_not_described_with_an_old_count(page):
    page.shop(pod("shop-1", ready=False), pod("shop-2", ready=False))
    page.after(4)
    page.shop(starting("shop-3"), wanted=1)
    page.after(1)
    assert page.line == "An application is down. The deployment lab/shop has no ready pod yet."


@pytest.mark.parametrize(
    ("roles", "voters", "expected"),
    [
        (["leader", "follower", "silent"], 3, (2, 3, True)),
        (["leader", "learner"], 1, (1, 1, True)),
        (["leader", "silent", "silent"], 1, (1, 1, True)),  # The others were removed with etcdctl.
        (["no leader"], 2, (0, 2, False)),  # A member was added, and never started.
        (["silent", "silent", "silent"], 0, (0, 3, False)),
    ],
)
def test_the_quorum_is_one_of_etcds_own_voters(roles, voters, expected):
    quorum = counts.quorum([things.Member(role=role, voters=voters) for role in roles])
    assert (quorum.voting, quorum.voters, quorum.holds) == expected


def test_statuses_go_stale_with_their_leases_although_the_api_says_ready(page):
    page.silent = {"node02"}
    assert page.after(20) == {"ok"}
    page.after(10)
    assert page.line == "The cluster is degraded. The node node02 has not reported lately."
    assert page.world.things["stale/node02"].since == NOW + 1
    page.silent = {"node01", "node02", "kube-scheduler"}
    page.after(45)
    assert page.line == (
        "The cluster does not work. No kube-scheduler leads, because its lease has expired. "
        "The nodes node01 and node02 have not reported lately."
    )
    page.silent = set()
    assert page.after(1) == {"ok"}


def test_a_lease_that_was_never_seen_to_change_is_as_old_as_the_clusters_clock_says():
    renewals = confirmations.Renewals()
    leases = [
        lease("kube-system", "kube-scheduler", 9000, 15),
        lease("kube-system", "kube-controller-manager", 8900, 15),
    ]
    for _ in range(2):  # The list after a reconnection is no renewal.
        renewals.replace("kube-system", leases, now=1000, cluster_now=9001)
        assert {one.key: one.since for one in confirmations.expired(renewals, 1000)} == {
            "expired/kube-controller-manager": 899
        }
    renewals.replace("kube-system", [], now=1000, cluster_now=9001)
    assert not list(confirmations.expired(renewals, 2000))


@pytest.mark.parametrize(
    ("ended", "ago_s", "level"),
    [("OOMKilled", 5, "degraded"), ("OOMKilled", 300, "ok"), ("Unknown", 5, "ok")],
)
def test_a_ready_pod_counts_against_the_cluster_for_a_while_after_a_crash(page, ended, ago_s, level):
    last = {"terminated": {"exitCode": 137, "reason": ended, "finishedAt": format_time(NOW - ago_s)}}
    page.shop(pod("shop-1", lastState=last), pod("shop-2"))
    page.after(4)
    assert page.after(1) == {level}


def test_a_load_balancer_whose_nodes_are_all_excluded_is_down(page):
    page.put(things.Balancer(name="lab/shop", nodes=["node01", "node02"]))
    page.node("node01", **{"node.kubernetes.io/exclude-from-external-load-balancers": "true"})
    assert page.after(5) == {"ok"}
    page.change("balancer/lab/shop", nodes=["node01"])
    page.after(4)
    assert page.line.endswith("The load balancer of the service lab/shop has no node to send its clients to.")


def test_a_failed_trial_counts_although_every_status_is_fine(page):
    def levels_after(findings, probes):
        report = {"findings": findings, "probes": probes}
        page.put(trials.summary(report, NOW, page.world.things.one(things.Trial)))
        return page.after(1)

    errors = [{"severity": "error"}]
    probes = [{"need": "name lookups", "outcome": "failed", "machine": name} for name in ("node02", "node01")]
    assert levels_after(errors, []) == levels_after(errors, probes) == levels_after([], probes) == {"busy"}
    assert levels_after(errors, probes) == {"failing"}
    assert page.line == "The cluster does not work. Name lookups fail on node01 and node02."
    assert [problem.tried_at for problem in page.said.problems] == [NOW]
    page.node("node02", ready=False)
    assert levels_after(errors, probes) == {"failing"}
    assert levels_after(errors, probes[:1]) == {"degraded"}  # As after a partition, only the lost node fails.
    page.node("node02")
    assert levels_after([{"severity": "warning"}], []) == {"ok"}


def test_the_line_is_not_green_before_everything_was_looked_at_or_while_a_problem_is_young(page):
    assert page.after(2, unknown="Checking the cluster.") == {"busy"}
    page.change("api/", unready="etcd")
    assert page.after(10) == {"busy", "failing"}


def test_an_operation_is_one_planned_mark_and_no_alarm(page):
    page.put(things.Process(name="kubelet", machine="node01", state="running"))
    page.world.marks.clear()
    page.put(things.Operation(command="checkpoint before"))
    page.change("machine/node01", state="paused")
    assert page.after(10) == {"busy"}
    page.change("machine/node01", state="running")
    page.world.remove("operation/", page.now)
    for ended, has_crashed in (("exited with code 0", False), ("was killed by SIGKILL", True)):
        page.change("process/node01/kubelet", state="dead", ended=ended, has_crashed=has_crashed)
        page.change("process/node01/kubelet", state="running")
    assert [(mark.kind, mark.text) for mark in page.world.marks] == [
        ("planned", "planned: kubette checkpoint before"),
        ("planned", "kubelet on node01 was stopped"),
        ("crash", "kubelet on node01 was killed by SIGKILL"),
    ]
