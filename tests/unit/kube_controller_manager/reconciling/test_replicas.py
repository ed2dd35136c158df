"""ReplicaSets, ReplicationControllers and Deployments."""

import pytest

from harness.kube_api.control_plane_in_process import HOLD, LABELS, owned_by, template, workload
from kubette.apimachinery import meta


def test_a_set_counts_its_pods_as_they_become_ready_and_available_and_leave(plane):
    plane.start("replicaset")
    plane.create("rs", spec=workload(minReadySeconds=10, template=template(nodeName="a")))
    [name] = plane.names("po")
    assert plane.events() == [f"SuccessfulCreate: Created pod: {name}"]
    plane.make_ready()
    plane.advance_to(9.9)
    assert plane.counts("rs") == {"replicas": 1, "fullyLabeledReplicas": 1, "readyReplicas": 1}
    plane.advance_to(10.1)
    assert plane.counts("rs")["availableReplicas"] == 1
    plane.change("rs", replicas=0)
    assert plane.events() == [f"SuccessfulDelete: Deleted pod: {name}"]
    assert plane.counts("rs") == {"terminatingReplicas": 1}
    plane.change("rs", replicas=1)
    assert len(plane.names("po")) == 2
    plane.remove_pod(name)
    assert plane.counts("rs") == {"replicas": 1, "fullyLabeledReplicas": 1}


@pytest.mark.parametrize(("kind", "selector"), [("rs", {"matchLabels": LABELS}), ("rc", LABELS)])
def test_a_pod_belongs_to_a_set_while_its_labels_match(plane, kind, selector):
    plane.start("replicaset", "replicationcontroller")
    plane.create(kind, metadata=HOLD, spec=workload(selector=selector, replicas=0))
    plane.add_pod("surplus")
    assert plane.names("po") == []
    plane.add_pod("other", {"labels": {"app": "other"}})
    plane.patch("po", "other", metadata={"labels": LABELS})
    assert plane.names("po") == []
    plane.change(kind, replicas=1)
    [name] = plane.names("po")
    plane.patch("po", name, metadata={"labels": None})
    assert not meta.owner_references(plane.get("po", name))
    [replacement] = set(plane.names("po")) - {name}
    plane.delete(kind, propagationPolicy="Background")
    plane.remove_pod(replacement)
    assert plane.names("po") == [name]


def test_a_set_reports_refused_writes_and_retries_them(plane):
    plane.start("replicaset")
    plane.refused["POST /api/v1/pods"] = 403
    plane.create("rs", spec=workload(replicas=4))
    assert plane.conditions("rs") == {"ReplicaFailure": "True FailedCreate"}
    assert plane.events() == ["Warning FailedCreate: Error creating: refused"]
    plane.recover()
    assert plane.reasons() == ["SuccessfulCreate"] * 4
    assert plane.conditions("rs") == {}
    plane.refused["DELETE"] = 403
    plane.change("rs", replicas=3)
    assert plane.conditions("rs") == {"ReplicaFailure": "True FailedDelete"}
    assert plane.events() == ["Warning FailedDelete: Error deleting: refused"]
    plane.recover()
    assert len(plane.names("po")) == 3


def test_a_set_shrinks_on_the_node_that_its_deployment_crowds(plane):
    owner = owned_by(plane.create("deploy", spec=workload()))
    own = owned_by(plane.create("rs", "web", owner, spec=workload()))
    sibling = owned_by(plane.create("rs", "sibling", owner, spec=workload()))
    plane.add_pod("crowded", own, nodeName="a")
    plane.add_pod("neighbour", sibling, nodeName="a")
    plane.skip(100)
    plane.add_pod("young", own, nodeName="b")
    plane.start("replicaset")
    assert plane.terminating() == ["crowded"]


def sets(plane):
    return {one["spec"]["template"]["spec"]["containers"][0]["image"]: one for one in plane.all("rs")}


def sizes(plane):
    return {image: one["spec"]["replicas"] for image, one in sets(plane).items()}


def settle(plane, image):
    """Report that a ReplicaSet has exactly its pods, and that they are available."""
    one = sets(plane)[image]
    counts = dict.fromkeys(("replicas", "readyReplicas", "availableReplicas"), one["spec"]["replicas"])
    plane.report("rs", meta.name(one), observedGeneration=meta.generation(one), **counts)


def test_a_deadline_does_not_count_paused_time_and_progress_ends_a_timeout(plane):
    plane.start("deployment")
    plane.create("deploy", spec=workload(progressDeadlineSeconds=10, minReadySeconds=2))
    [name] = plane.names("rs")
    assert plane.events() == [f"ScalingReplicaSet: Scaled up replica set {name} from 0 to 1"]
    assert plane.conditions("deploy") == {
        "Available": "False MinimumReplicasUnavailable",
        "Progressing": "True NewReplicaSetCreated",
    }
    assert meta.annotations(plane.get("deploy")) == {"deployment.kubernetes.io/revision": "1"}
    plane.change("deploy", paused=True, minReadySeconds=3)
    assert sets(plane)["v1"]["spec"]["minReadySeconds"] == 3
    plane.advance_to(20)
    assert plane.conditions("deploy")["Progressing"] == "Unknown DeploymentPaused"
    plane.change("deploy", paused=False)
    plane.advance_to(29.5)
    assert plane.conditions("deploy")["Progressing"] == "Unknown DeploymentResumed"
    plane.advance_to(31.5)
    plane.change("deploy", paused=True)
    assert plane.conditions("deploy")["Progressing"] == "False ProgressDeadlineExceeded"
    plane.change("deploy", paused=False)
    plane.report("rs", name, replicas=1, conditions=[{"type": "ReplicaFailure", "status": "True", "reason": "Quota"}])
    assert plane.conditions("deploy")["Progressing"] == "True ReplicaSetUpdated"
    assert plane.conditions("deploy")["ReplicaFailure"] == "True Quota"
    assert plane.counts("deploy") == {"replicas": 1, "updatedReplicas": 1, "unavailableReplicas": 1}
    plane.report("rs", name, conditions=None)
    settle(plane, "v1")
    assert plane.conditions("deploy") == {
        "Available": "True MinimumReplicasAvailable",
        "Progressing": "True NewReplicaSetAvailable",
    }
    assert plane.events() == []


def test_recreate_waits_for_the_last_old_pod_and_then_drops_its_history(plane):
    plane.start("deployment")
    plane.create("deploy", spec=workload(strategy={"type": "Recreate"}, revisionHistoryLimit=0))
    [name] = plane.names("rs")
    settle(plane, "v1")
    plane.change("deploy", template=template("v2"))
    assert plane.events()[1:] == [f"ScalingReplicaSet: Scaled down replica set {name} from 1 to 0"]
    plane.add_pod("old", owned_by(plane.get("rs", name)))
    settle(plane, "v1")
    assert sizes(plane) == {"v1": 0}
    plane.remove_pod("old")
    assert sizes(plane) == {"v1": 0, "v2": 1}
    plane.change("deploy", template=template("v1"))
    assert sizes(plane) == {"v1": 1, "v2": 0}
    settle(plane, "v2")
    settle(plane, "v1")
    assert sizes(plane) == {"v1": 1}


def test_a_stalled_rollout_is_scaled_in_proportion(plane):
    plane.start("deployment")
    plane.create("deploy", spec=workload(replicas=10, strategy={"rollingUpdate": {"maxSurge": 3, "maxUnavailable": 2}}))
    settle(plane, "v1")
    plane.change("deploy", template=template("v2"))
    assert sizes(plane) == {"v1": 8, "v2": 5}
    for replicas, old, new in [(15, 11, 7), (4, 4, 3), (0, 0, 0), (2, 0, 2)]:
        plane.change("deploy", replicas=replicas, paused=True)
        assert sizes(plane) == {"v1": old, "v2": new}
    plane.change("deploy", paused=False)
    plane.change("rs", meta.name(sets(plane)["v2"]), replicas=9)
    assert sizes(plane) == {"v1": 0, "v2": 2}


def test_a_deployment_gets_its_set_despite_a_refusal_and_a_taken_name(plane):
    plane.start("deployment")
    plane.refused["POST"] = 403
    plane.create("deploy", spec=workload(replicas=0))
    [event] = plane.events()
    assert event.startswith("Warning ReplicaSetCreateError: Failed to create new replica set")
    assert plane.conditions("deploy")["Progressing"] == "False ReplicaSetCreateError"
    plane.create("rs", event.split('"')[1], spec=workload(template=template("foreign")))
    plane.recover()
    assert sizes(plane) == {"foreign": 1, "v1": 0}
    assert plane.counts("deploy") == {"collisionCount": 1}
    assert "ScalingReplicaSet" not in plane.reasons()


def test_a_rollback_that_cannot_be_made_says_why(plane):
    plane.start("deployment")
    plane.create("deploy", spec=workload(replicas=0))
    for revision, event in [
        ("0", "RevisionNotFound: Unable to find last revision."),
        ("7", "RevisionNotFound: Unable to find the revision to rollback to."),
        ("1", 'TemplateUnchanged: The rollback revision contains the same template as current deployment "web"'),
    ]:
        plane.patch("deploy", metadata={"annotations": {"deprecated.deployment.rollback.to": revision}})
        assert plane.events() == [f"Warning DeploymentRollback{event}"]


def test_a_budget_notices_that_a_pod_has_left_it(plane):
    plane.release("1.38")
    plane.start("disruption")
    for name in ("b", "a"):
        plane.create("pdb", name, spec={"selector": {"matchLabels": LABELS}, "minAvailable": 1})
    plane.add_pod()
    overlap = 'matches multiple PodDisruptionBudgets ["a" "b"]. Overlapping PDBs are unsupported for eviction.'
    assert any(event.endswith(overlap) for event in plane.events())
    assert plane.status("pdb", "a")["expectedPods"] == 1
    plane.patch("po", metadata={"labels": {"app": "other"}})
    assert plane.status("pdb", "a")["expectedPods"] == 0
