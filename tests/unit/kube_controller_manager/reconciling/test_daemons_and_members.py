"""DaemonSets and StatefulSets, and the revisions that both keep."""

import pytest

from harness.kube_api.control_plane_in_process import HOLD, LABELS, claim_spec, owned_by, template, workload
from kubette.apimachinery import meta
from kubette.kube_controller_manager.daemonset.nodes import node_of

CLAIMS = [{"metadata": {"name": "data"}, "spec": claim_spec()}]


def daemons(plane):
    """Return the names of the pods by their node and image."""
    found = {f"{node_of(pod)} {pod['spec']['containers'][0]['image']}": meta.name(pod) for pod in plane.all("po")}
    assert len(found) == len(plane.all("po"))
    return found


def test_daemons_follow_nodes_and_their_taints(plane):
    plane.start("daemonset")
    plane.create("ds", spec=workload(minReadySeconds=5))
    plane.add_node("a")
    plane.make_ready()
    counts = dict.fromkeys(
        ("desiredNumberScheduled", "currentNumberScheduled", "updatedNumberScheduled", "numberReady"), 1
    )
    assert plane.counts("ds") == counts | {"numberUnavailable": 1}
    plane.advance(5)
    assert plane.counts("ds") == counts | {"numberAvailable": 1}
    assert plane.status("ds")["observedGeneration"] == 1
    plane.change("no", "a", taints=[{"key": "k", "effect": "NoSchedule"}])
    assert plane.counts("ds") == {"numberMisscheduled": 1}
    plane.change("no", "a", taints=[{"key": "k", "effect": "NoExecute"}])
    assert daemons(plane) == {}
    plane.refused["POST"] = 403
    plane.change("no", "a", taints=None)
    plane.recover()
    assert set(daemons(plane)) == {"a v1"}
    plane.delete("no", "a")
    assert daemons(plane) == {}


def test_a_daemon_that_keeps_failing_is_replaced_ever_later(plane):
    plane.add_node("a")
    plane.start("daemonset")
    plane.create("ds", spec=workload())
    plane.events()
    for phase, wait_s, reason in [("Succeeded", 0, "Succeeded"), *(("Failed", n, "Warning Failed") for n in range(3))]:
        plane.report("po", daemons(plane)["a v1"], phase=phase)
        if wait_s:
            plane.advance(wait_s - 0.3)
            assert plane.events() == []
            plane.advance(0.3)
        assert plane.reasons() == [f"{reason}DaemonPod", "SuccessfulDelete", "SuccessfulCreate"]


@pytest.mark.parametrize(
    ("surge", "first", "second"),
    [
        (0, {"a v2", "b v1", "c v1"}, {"a v2", "b v2", "c v1"}),
        (1, {"a v1", "a v2", "b v1", "c v1"}, {"a v2", "b v1", "b v2", "c v1"}),
    ],
)
def test_daemons_are_updated_node_by_node_but_a_broken_one_at_once(plane, surge, first, second):
    for name in "abc":
        plane.add_node(name)
    plane.start("daemonset")
    plane.create(
        "ds", spec=workload(updateStrategy={"rollingUpdate": {"maxSurge": surge, "maxUnavailable": 1 - surge}})
    )
    plane.make_ready()
    plane.change("ds", template=template("v2"))
    assert set(daemons(plane)) == first
    plane.make_ready(daemons(plane)["a v2"])
    assert set(daemons(plane)) == second
    plane.make_ready(daemons(plane)["c v1"], ready="False")
    assert set(daemons(plane)) == second - {"c v1"} | {"c v2"}


def test_equal_revisions_are_merged_without_restarting_a_daemon(plane):
    plane.add_node("a")
    plane.start("daemonset")
    plane.create("ds", spec=workload())
    [name] = plane.names("po")
    [revision] = plane.all("controllerrevisions")
    labels = LABELS | {"controller-revision-hash": "twin"}
    metadata = {"labels": labels, **owned_by(plane.get("ds"))}
    plane.create("controllerrevisions", "twin", metadata, data=revision["data"], revision=2)
    assert plane.names("controllerrevisions") == ["twin"]
    assert meta.labels(plane.get("po", name)) == labels | {"pod-template-generation": "1"}


@pytest.mark.parametrize("kind", ["ds", "sts"])
def test_a_revision_is_renumbered_by_a_rollback_and_renamed_by_a_collision(plane, kind):
    plane.start("daemonset", "statefulset")
    plane.create(kind, spec=workload())
    [first] = plane.names("controllerrevisions")
    plane.change(kind, template=template("v2"))
    [second] = set(plane.names("controllerrevisions")) - {first}
    plane.change(kind, template=template("v1"), revisionHistoryLimit=0)
    assert {meta.name(one): one["revision"] for one in plane.all("controllerrevisions")} == {first: 3}
    plane.create("controllerrevisions", second, data={"foreign": True}, revision=1)
    plane.change(kind, template=template("v2"))
    assert plane.counts(kind)["collisionCount"] == 1
    assert max(one["revision"] for one in plane.all("controllerrevisions")) == 4


def claim_owners(plane):
    return {meta.name(one): (meta.controller_of(one) or {}).get("name") for one in plane.all("pvc")}


def test_a_member_does_not_start_on_the_claim_that_goes_with_its_predecessor(plane):
    plane.start("statefulset")
    policy = {"whenDeleted": "Delete", "whenScaled": "Delete"}
    plane.create(
        "sts",
        spec=workload(
            volumeClaimTemplates=CLAIMS,
            persistentVolumeClaimRetentionPolicy=policy,
            serviceName="s",
            template=template(volumes=[{"name": "data"}, {"name": "tmp"}]),
        ),
    )
    assert plane.events() == [
        "SuccessfulCreate: Create Claim data-web-0 Pod web-0 in StatefulSet web success",
        "SuccessfulCreate: Create Pod web-0 in StatefulSet web successful",
    ]
    spec = plane.get("po", "web-0")["spec"]
    assert (spec["hostname"], spec["subdomain"]) == ("web-0", "s")
    assert spec["volumes"] == [
        {"name": "data", "persistentVolumeClaim": {"claimName": "data-web-0"}},
        {"name": "tmp", "emptyDir": {}},
    ]
    assert meta.labels(plane.get("pvc", "data-web-0")) == LABELS
    assert claim_owners(plane) == {"data-web-0": "web"}
    plane.change("sts", replicas=0)
    assert plane.events() == ["SuccessfulDelete: Delete Pod web-0 in StatefulSet web successful"]
    assert claim_owners(plane) == {"data-web-0": "web-0"}
    plane.change("sts", replicas=1)
    assert plane.names("po") == []
    for _ in ("without a pod", "with a pending pod"):
        plane.patch("pvc", "data-web-0", metadata={"finalizers": None})
        plane.delete("pvc", "data-web-0")
        assert plane.names("po") == ["web-0"]
        assert claim_owners(plane) == {"data-web-0": "web"}
    plane.patch("pvc", "data-web-0", metadata=owned_by(plane.create("cm", "other")))
    plane.change("sts", minReadySeconds=1)
    assert plane.reasons()[-1] == "Warning ConflictingController"


def test_refused_writes_of_members_are_reported_and_retried(plane):
    plane.start("statefulset")
    plane.refused["POST /api/v1/persistentvolumeclaims"] = 403
    plane.create("sts", spec=workload(volumeClaimTemplates=CLAIMS))
    failed = "Pod web-0 in StatefulSet web failed error"
    assert plane.events() == [
        f"Warning FailedCreate: Create Claim data-web-0 for {failed}: refused",
        f"Warning FailedCreate: Create {failed}: refused",
    ]
    plane.recover()
    assert plane.reasons() == ["SuccessfulCreate"] * 2
    assert claim_owners(plane) == {"data-web-0": None}
    plane.refused["PUT /api/v1/pods"] = 403
    plane.patch("po", "web-0", metadata={"labels": {"statefulset.kubernetes.io/pod-name": None}})
    assert plane.reasons() == ["Warning FailedUpdate"]
    plane.recover()
    assert plane.reasons() == ["SuccessfulUpdate"]
    plane.refused["DELETE"] = 403
    plane.report("po", "web-0", phase="Failed")
    assert plane.reasons() == ["Warning FailedDelete"]
    plane.delete("pvc", "data-web-0")
    plane.recover()
    assert plane.events()[-1] == f"Warning FailedCreate: Create {failed}: pvc data-web-0 is being deleted"


@pytest.mark.parametrize("release", ["1.34", "1.37"])
def test_parallel_members_are_updated_from_the_top_as_they_become_available(plane, release):
    plane.release(release)
    plane.start("statefulset")
    plane.create(
        "sts", spec=workload(replicas=2, podManagementPolicy="Parallel", minReadySeconds=5, ordinals={"start": 3})
    )
    plane.make_ready()
    plane.advance(5)
    plane.change("sts", template=template("v2"))
    plane.make_ready("web-4")
    assert images_of(plane) == {"web-3": "v1", "web-4": "v2"}
    assert plane.counts("sts") == {
        "replicas": 2,
        "readyReplicas": 2,
        "availableReplicas": 1,
        "currentReplicas": 1,
        "updatedReplicas": 1,
    }
    plane.advance(5)
    plane.change("sts", replicas=1)
    assert images_of(plane) == {"web-3": "v2"}


def images_of(plane):
    return {meta.name(pod): pod["spec"]["containers"][0]["image"] for pod in plane.all("po")}


def test_a_set_that_recreates_starts_no_new_member_while_an_old_one_is_left(plane):
    plane.release("1.38")
    plane.start("statefulset")
    plane.create("sts", spec=workload(replicas=2, podManagementPolicy="Parallel", updateStrategy={"type": "Recreate"}))
    plane.make_ready()
    assert plane.conditions("sts") == {}
    plane.patch("po", "web-0", metadata=HOLD)
    plane.change("sts", template=template("v2"))
    assert images_of(plane) == {"web-0": "v1"}
    assert plane.conditions("sts", detail="message") == {"Progressing": "True Deleting old revision pods"}
    plane.patch("po", "web-0", metadata={"finalizers": None})
    assert images_of(plane) == {"web-0": "v2", "web-1": "v2"}
    assert plane.conditions("sts") == {"Progressing": "True RecreateInProgress"}
    plane.make_ready()
    assert plane.conditions("sts") == {"Progressing": "False RecreateCompleted"}

    plane.start("statefulset", "--feature-gates=StatefulSetRecreateStrategy=false")
    assert "Warning UnknownStrategy" in plane.reasons()


@pytest.mark.parametrize(("release", "image"), [("1.37", "v1"), ("1.38", "v2")])
def test_an_unavailable_member_below_the_partition_holds_an_update_only_before_1_38(plane, release, image):
    plane.release(release)
    plane.start("statefulset")
    strategy = {"rollingUpdate": {"partition": 1}}
    plane.create("sts", spec=workload(replicas=2, podManagementPolicy="Parallel", updateStrategy=strategy))
    plane.make_ready("web-1")
    plane.change("sts", template=template("v2"))
    assert images_of(plane) == {"web-0": "v1", "web-1": image}


@pytest.mark.parametrize(("release", "left"), [("1.37", ["web-0"]), ("1.38", [])])
def test_a_refused_creation_holds_the_deletions_of_a_parallel_set_only_before_1_38(plane, release, left):
    plane.release(release)
    plane.start("statefulset")
    plane.create("sts", spec=workload(replicas=1, podManagementPolicy="Parallel"))
    plane.refused["POST"] = 403
    plane.change("sts", ordinals={"start": 1})
    assert plane.names("po") == left


def test_a_pod_with_a_leading_zero_is_no_member(plane):
    plane.release("1.38")
    plane.add_pod("web-00")
    plane.start("statefulset")
    plane.create("sts", spec=workload(replicas=1))
    assert plane.names("po") == ["web-0", "web-00"]
    assert meta.controller_of(plane.get("po", "web-00")) is None
