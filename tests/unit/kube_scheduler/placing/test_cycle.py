"""The scheduler's loop: when a pod is tried again, preemption, extenders, and the binding of volumes and devices."""

import asyncio

import pytest

from harness.kube_api.control_plane_in_process import (
    LABELS,
    SERVER,
    at,
    claim_spec,
    mounts,
    owned_by,
    volume_spec,
    workload,
)
from harness.samples import random_clusters
from kubette.api.device_claims import EXTENDED_RESOURCE_CLAIM
from kubette.apimachinery import meta
from kubette.client.informer import InformerFactory
from kubette.kube_scheduler import why
from kubette.kube_scheduler.decider import Decider
from kubette.kube_scheduler.readiness import Readiness
from kubette.stdx.tasks import Scope

HOSTNAME = "kubernetes.io/hostname"
BACKOFF_S = 10.1
CLAIMS = "resourceclaims"
CLAIM_CREATIONS = (
    "dynamic_resource_allocation_resourceclaim_creates_total"
    "{admin_access=false,owner_api_group=,owner_api_kind=Pod,status="
)


def outcome(plane, name="web"):
    """Return the pod's node, or why it has none."""
    return plane.get("po", name)["spec"].get("nodeName") or plane.conditions("po", name, "message").get("PodScheduled")


def test_a_waiting_pod_is_tried_again_after_each_change_that_could_help_it(plane):
    plane.start_scheduler(podMaxBackoffSeconds=1)
    plane.add_pod("foreign", schedulerName="other")
    plane.add_pod("big", {"labels": {}}, cpu="4", nodeName="a")
    near = {
        "requiredDuringSchedulingIgnoredDuringExecution": [
            {"topologyKey": HOSTNAME, "labelSelector": {"matchLabels": {"app": "db"}}}
        ]
    }
    plane.add_pod(cpu="1", schedulingGates=[{"name": "g"}], affinity={"podAffinity": near})
    assert plane.metrics("scheduler_pending_pods") == {"{queue=gated}": 1}
    for change, expected in [
        (lambda: plane.change("po", schedulingGates=None), "no nodes available"),
        (lambda: plane.add_node("a", {HOSTNAME: "a"}, unschedulable=True), "were unschedulable"),
        (lambda: plane.change("no", "a", unschedulable=False, taints=[{"key": "k", "effect": "NoSchedule"}]), "taint"),
        (lambda: plane.change("po", tolerations=[{"operator": "Exists"}]), "Insufficient cpu"),
        (lambda: plane.report("po", "big", phase="Succeeded"), "pod affinity"),
    ]:
        change()
        assert expected in outcome(plane)
        assert plane.reasons() == ["Warning FailedScheduling"]
        plane.advance(2)
    plane.report("no", "a", conditions=[])
    assert plane.events() == []
    plane.refused["binding"] = 500
    plane.add_pod("db", {"labels": {"app": "db"}}, cpu="3", nodeName="a")
    assert plane.conditions("po") == {"PodScheduled": "False SchedulerError"}
    plane.recover()
    assert plane.events() == [
        "Warning FailedScheduling: binding rejected: refused",
        "Scheduled: Successfully assigned default/web to a",
    ]
    attempts = {"unschedulable": 5, "error": 1, "scheduled": 1}
    assert plane.metrics("scheduler_schedule_attempts_total") == {
        f"{{result={result},profile=default-scheduler}}": count for result, count in attempts.items()
    }
    assert plane.metrics("scheduler_pod_scheduling_sli_duration_seconds_sum") == {
        "{attempts=7}": pytest.approx(11, abs=0.5)
    }
    assert plane.metrics("scheduler_pod_scheduling_attempts_sum") == {"": 7}
    assert plane.metrics("scheduler_preemption_attempts_total") == {"": 4}
    entered = plane.metrics("scheduler_queue_incoming_pods_total")
    assert entered["{event=ScheduleAttemptFailure,queue=unschedulable}"] == 5
    assert entered["{event=NodeAdd,queue=active}"] == entered["{event=NodeUpdateNodeTaint,queue=active}"] == 1
    assert plane.metrics("scheduler_framework_extension_point_duration_seconds_count{extension_point=Bind,") == {
        f"profile=default-scheduler,status={status}}}": 1 for status in ("Error", "Success")
    }
    for name in ("attempt", "algorithm"):
        assert sum(plane.metrics(f"scheduler_scheduling_{name}_duration_seconds_sum").values()) < 1
        assert plane.metrics(f"scheduler_scheduling_{name}_duration_seconds_count")
    plane.delete("no", "a")
    plane.add_pod("late")
    assert "no nodes available" in outcome(plane, "late")
    plane.remove_pod("late")
    assert plane.metrics("scheduler_pending_pods") == {}
    assert outcome(plane, "foreign") is None


def test_the_room_of_a_victim_is_kept_for_the_most_important_preemptor(plane):
    plane.add_node("a")
    plane.add_pod("victim", cpu="3", nodeName="a")
    plane.start_scheduler()
    plane.add_pod(cpu="4", priority=1)
    assert plane.reasons() == ["Preempted", "Warning FailedScheduling"]
    assert plane.conditions("po", "victim") == {"DisruptionTarget": "True PreemptionByScheduler"}
    assert plane.status("po")["nominatedNodeName"] == "a"
    assert plane.metrics("scheduler_preemption_victims_sum") == {"": 1}
    plane.add_pod("small", cpu="1")
    plane.add_pod("vip", cpu="4", priority=2)
    assert "nominatedNodeName" not in plane.status("po")
    plane.remove_pod("victim")
    plane.advance(BACKOFF_S)
    assert [meta.name(pod) for pod in plane.all("po") if "nodeName" in pod["spec"]] == ["vip"]


@pytest.mark.parametrize("knows_nodes", [False, True])
def test_an_extender_has_a_say_at_each_step(plane, knows_nodes, monkeypatch):
    def filtered(asked):
        kept = (
            {"nodenames": asked["NodeNames"][:-1]}
            if knows_nodes
            else {"Nodes": {"items": asked["Nodes"]["items"][:-1]}}
        )
        return {"FailedAndUnresolvableNodes": {"c": "is reserved"}, **kept}

    def preempted(asked):
        victims = asked["NodeNameToMetaVictims" if knows_nodes else "NodeNameToVictims"]["b"]["Pods"]
        return {
            "NodeNameToMetaVictims": {
                "a": {},
                "b": {"Pods": [{"UID": one.get("UID") or meta.uid(one)} for one in victims]},
            }
        }

    for name, cpu in [("a", "4"), ("b", "3"), ("c", "9")]:
        plane.add_node(name, cpu=cpu)
        plane.add_pod(name, cpu="2", nodeName=name)
    monkeypatch.setattr("kubette.kube_scheduler.decider.ARRAYS_FROM_NODES", 3 if knows_nodes else 4)
    verbs = {f"{verb}Verb": verb for verb in ("filter", "prioritize", "preempt", "bind")}
    absent = {"urlPrefix": f"{SERVER}/absent", "filterVerb": "filter"}
    plane.refused["/absent"] = 404
    plane.start_scheduler(
        extenders=[
            absent | {"ignorable": True},
            {"urlPrefix": f"{SERVER}/own/", "weight": 1, "nodeCacheCapable": knows_nodes, **verbs},
            absent | {"managedResources": [{"name": "a.test/gpu", "ignoredByScheduler": True}]},
        ]
    )
    plane.canned = {
        "own/filter": filtered,
        "own/prioritize": [{"Host": "b", "Score": 10}],
        "own/preempt": preempted,
        "own/bind": lambda asked: {"Error": f"{asked['PodName']} on {asked['Node']}"},
    }
    plane.add_pod(cpu="1")
    assert outcome(plane) == "False web on b"
    plane.add_pod("gpu", containers=[{"name": "c", "image": "x", "resources": {"limits": {"a.test/gpu": "1"}}}])
    assert outcome(plane, "gpu").endswith("/absent/filter, code 404")
    plane.add_pod("vip", cpu="3", priority=1)
    assert "1 is reserved, 2 Insufficient cpu" in outcome(plane, "vip")
    assert plane.terminating() == ["b"]
    plane.canned["own/filter"] = ["nonsense"]
    plane.add_pod("confused")
    assert "cannot read its answer" in outcome(plane, "confused")


def test_a_pod_is_bound_only_after_its_volumes(plane):
    selected = "volume.kubernetes.io/selected-node"
    plane.add_node("a")
    plane.create("sc", provisioner="disk.test", volumeBindingMode="WaitForFirstConsumer")
    plane.create("pv", spec=volume_spec(storageClassName="web"))
    plane.report("pv", phase="Available")
    plane.start_scheduler(profiles=[{"pluginConfig": [{"name": "VolumeBinding", "args": {"bindTimeoutSeconds": 20}}]}])
    plane.add_pod(volumes=mounts("small", "large"))
    plane.create("pvc", "small", spec=claim_spec(storageClassName="web"))
    plane.create("pvc", "large", spec=claim_spec("2Gi", storageClassName="web"))
    plane.advance(2)
    assert plane.get("pv")["spec"]["claimRef"]["name"] == "small"
    assert meta.annotations(plane.get("pvc", "large")) == {selected: "a"}
    plane.patch("pvc", "large", metadata={"annotations": None})
    assert outcome(plane).endswith('binding volumes: provisioning failed for PVC "large"')
    plane.advance(30)
    for name in ("small", "large"):
        assert outcome(plane).endswith("binding volumes: context deadline exceeded")
        plane.patch("pvc", name, metadata={"annotations": {"pv.kubernetes.io/bind-completed": "yes"}})
    assert outcome(plane) == "a"


def offer_device(plane, **fields):
    plane.add_node("a")
    plane.create("deviceclasses", "gpu", spec={})
    pool = {"name": "a", "generation": 1, "resourceSliceCount": 1}
    plane.create(
        "resourceslices",
        spec={"driver": "gpu.test", "nodeName": "a", "pool": pool, "devices": [{"name": "d", **fields}]},
    )


def device_claim(**fields):
    return {"devices": {"requests": [{"name": "r", "exactly": {"deviceClassName": "gpu", **fields}}]}}


def test_pods_share_a_claim_until_its_device_is_tainted_and_the_last_has_gone(plane):
    def consumers():
        return [one["name"] for one in plane.status(CLAIMS)["reservedFor"]]

    offer_device(plane)
    taint = {"key": "hot", "effect": "NoExecute"}
    plane.create(CLAIMS, spec=device_claim(tolerations=[taint | {"tolerationSeconds": 30}]))
    plane.start("resourceclaim-controller", "device-taint-eviction-controller")
    plane.start_scheduler()
    claims = [{"name": "c", "resourceClaimName": "web"}]
    plane.refused["PUT"] = 409
    plane.add_pod(resourceClaims=claims)
    assert outcome(plane).endswith("others keep changing it")
    plane.refused["PUT"] = 403
    plane.advance(1)
    assert outcome(plane).endswith("add reservation to claim default/web: refused")
    plane.recover(3)
    plane.add_pod("second", resourceClaims=claims)
    plane.add_pod("placed", resourceClaims=claims, nodeName="a")
    assert consumers() == ["web", "second", "placed"]
    plane.remove_pod("second")
    assert consumers() == ["web", "placed"]
    plane.change(
        "resourceslices",
        devices=[{"name": "d", "taints": [taint | {"timeAdded": at(0)}, {"key": "k", "effect": "NoSchedule"}]}],
    )
    plane.advance_to(29.9)
    assert plane.terminating() == []
    plane.advance_to(30.1)
    assert plane.terminating() == ["placed", "web"]
    assert plane.reasons()[-1] == "DeviceTaintManagerEviction"
    assert plane.conditions("po")["DisruptionTarget"] == "True DeletionByDeviceTaintManager"
    counted = plane.metrics("device_taint_eviction_controller_pod_")
    assert counted["deletions_total"] == counted["deletion_duration_seconds_bucket{le=1}"]
    plane.remove_pod("placed")
    plane.remove_pod()
    assert plane.status(CLAIMS) == {}
    assert not meta.finalizers(plane.get(CLAIMS))


def test_a_pod_gets_one_claim_from_its_template_and_waits_for_the_device_to_attach(plane):
    offer_device(plane, bindingConditions=["Attached"], bindingFailureConditions=["Broken"])
    plane.create("resourceclaimtemplates", spec={"metadata": {"labels": LABELS}, "spec": device_claim()})
    plane.start("resourceclaim-controller")
    plane.refused["POST"] = 403
    plane.add_pod(resourceClaims=[{"name": "c" * 60, "resourceClaimTemplateName": "web"}])
    plane.refused = {"PATCH": 403}
    plane.advance(0.1)
    plane.recover()
    [claim] = plane.all(CLAIMS)
    assert (claim["metadata"]["generateName"], meta.labels(claim)) == ("we-" + "c" * 52, LABELS)
    assert plane.metrics(CLAIM_CREATIONS)["failure}"]
    plane.start_scheduler(
        profiles=[{"pluginConfig": [{"name": "DynamicResources", "args": {"bindingTimeout": "20s"}}]}]
    )
    assert plane.reasons() == ["Warning FailedResourceClaimCreation", "BindingConditionsPending"]
    plane.advance(20)
    assert outcome(plane).endswith("device binding timeout")
    assert "reservedFor" not in plane.status(CLAIMS, meta.name(claim))
    plane.advance(BACKOFF_S)
    assert "deallocation of ResourceClaim completed" in outcome(plane)
    attached = {"type": "Attached", "status": "True", "reason": "Test", "message": "", "lastTransitionTime": at(0)}
    plane.report(
        CLAIMS, meta.name(claim), devices=[{"driver": "gpu.test", "pool": "a", "device": "d", "conditions": [attached]}]
    )
    assert outcome(plane) == "a"
    waits = plane.metrics(
        "scheduler_dra_bindingconditions_wait_duration_seconds_sum{driver=gpu.test,profile=default-scheduler,"
    )
    assert waits == pytest.approx({"status=timeout}": 20, "status=success}": 7}, abs=0.5)


@pytest.mark.parametrize(
    ("terms", "reasons"),
    [
        ([["a"]], "1 Insufficient cpu, 2 node(s) didn't satisfy plugin(s) [NodeAffinity]"),
        ([["a"], ["b", "b"]], "1 node(s) didn't satisfy plugin(s) [NodeAffinity], 2 Insufficient cpu"),
        ([["a", "b"]], "pod affinity terms conflict"),
        ([["a"], []], "1 Insufficient cpu, 1 node(s) didn't match Pod's node affinity/selector, 1 node(s) were"),
    ],
)
def test_only_the_nodes_that_a_pod_names_are_filtered(plane, terms, reasons):
    plane.start_scheduler()
    for name in "abc":
        plane.add_node(name, unschedulable=name == "c")
    plane.add_pod(cpu="100", affinity=random_clusters.affinity_to_names(terms))
    assert outcome(plane).startswith(f"False 0/3 nodes are available: {reasons}")


def test_an_explanation_ranks_the_nodes_or_names_the_victims(plane):
    async def listed():
        async with Scope() as scope:
            factory = InformerFactory(plane.client)
            decider = Decider(factory)
            factory.start(scope)
            await factory.wait_synced()
            await scope.cancel()
        return decider

    for name in "abc":
        plane.add_node(name, {HOSTNAME: name}, unschedulable=name == "c")
    owner = owned_by(plane.create("rs", spec=workload()))
    plane.create("svc", spec={"selector": {"app": "other"}, "ports": [{"port": 1}]})
    plane.add_pod("sibling", owner, cpu="1", nodeName="a")
    bound = plane.add_pod("web", owner, cpu="1", nodeName="b")
    vip = plane.add_pod("vip", cpu="4", priority=1, nodeSelector={HOSTNAME: "a"})
    decider = plane.run(listed())
    policy = plane.configured().policies["default-scheduler"]
    *fitting, refused = plane.run(why.explain(decider, policy, bound))["nodes"]
    assert [(one["name"], one["scores"]["PodTopologySpread"]) for one in fitting] == [("b", 200), ("a", 132)]
    assert refused == {"name": "c", "refusedBy": "NodeUnschedulable", "reasons": ["node(s) were unschedulable"]}
    assert plane.run(why.explain(decider, policy, vip))["preemption"] == {"node": "a", "victims": ["default/sibling"]}


def test_an_extended_resource_waits_for_an_untainted_device_and_a_fresh_claim(plane):
    offer_device(plane)
    plane.create("devicetaintrules", spec={"deviceSelector": {}, "taint": {"key": "k", "effect": "NoSchedule"}})
    limits = {"deviceclass.resource.kubernetes.io/gpu": "1"}
    pod = plane.add_pod(containers=[{"name": "c", "image": "x", "resources": {"limits": limits}}])
    plane.create(
        CLAIMS, "leftover", {"annotations": {EXTENDED_RESOURCE_CLAIM: "true"}, **owned_by(pod)}, spec=device_claim()
    )
    plane.start_scheduler(podMaxBackoffSeconds=1)
    assert plane.names(CLAIMS) == []
    plane.advance(3)
    assert "cannot allocate all claims" in outcome(plane)
    plane.refused["POST"] = 403
    plane.delete("devicetaintrules")
    assert outcome(plane).endswith("create claim for extended resources default/web: refused")
    plane.recover()
    assert outcome(plane) == "a"
    assert plane.metrics(CLAIM_CREATIONS) == {"failure}": 1, "success}": 1}


def test_bindings_keep_to_the_configured_rate(plane):
    plane.add_node("a")
    for name in "xyz":
        plane.add_pod(name)
    plane.start_scheduler(clientConnection={"qps": 1, "burst": 2})
    assert plane.reasons() == ["Scheduled"] * 2
    plane.advance(1.5)
    assert plane.reasons() == ["Scheduled"]


def test_the_scheduler_is_ready_once_it_may_list_the_nodes(plane):
    readiness = Readiness()
    plane.refused["nodes"] = 403
    with pytest.raises(TimeoutError):
        plane.run(asyncio.wait_for(readiness.run(plane.client), 3))
    assert plane.run(readiness.check()) == "waiting for handlers to sync"
    plane.recover()
    plane.run(readiness.run(plane.client))
    assert plane.run(readiness.check()) is None


def defer_resize(plane, name, cpu):
    """Resize a pod of one CPU, and answer as a kubelet that has no room."""
    held = {"cpu": "1"}
    container = {"name": "main", "allocatedResources": held, "resources": {"requests": held}}
    plane.report("po", name, containerStatuses=[container | {"image": "v1", "imageID": "", "ready": True}])
    plane.patch("po", name, "resize", spec={"containers": resized(plane, name, cpu)})
    plane.report("po", name, conditions=[{"type": "PodResizePending", "status": "True", "reason": "Deferred"}])


def resized(plane, name, cpu):
    return [one | {"resources": {"requests": {"cpu": cpu}}} for one in plane.get("po", name)["spec"]["containers"]]


def test_a_deferred_resize_preempts_on_its_own_node_unless_the_node_forbids_it(plane):
    plane.release("1.38")
    plane.add_node("a", podPreemptionPolicy={"disableResizePreemption": ["example.com/scaler"]})
    plane.add_node("b")
    for name, cpu, priority in [("web", "1", 2), ("victim", "2", 0), ("spared", "1", 1)]:
        plane.add_pod(name, cpu=cpu, priority=priority, nodeName="a")
    plane.start_scheduler()
    defer_resize(plane, "web", "3")
    assert "0/1 nodes are available: 1 node had resize preemption disabled." in plane.events()[-1]
    plane.change("no", "a", podPreemptionPolicy=None)
    plane.advance(BACKOFF_S)
    assert plane.terminating() == ["victim"]
    assert any(event.endswith("for pod resize on node a, preempting 1 victims") for event in plane.events())
    assert plane.conditions("po") == {"PodResizePending": "True Deferred"}
    plane.remove_pod("victim")
    plane.advance(BACKOFF_S)
    assert plane.conditions("po")["SchedulerEvaluationCompleted"] == "True DeferredPodResize"
    assert plane.terminating() == []
    assert plane.metrics("scheduler_pending_pods") == {}


@pytest.mark.parametrize(("release", "victim"), [("1.37", "guarded"), ("1.38", "other")])
def test_a_budget_with_an_empty_selector_guards_against_preemption_since_1_38(plane, release, victim):
    plane.release(release)
    plane.add_node("a")
    plane.create("ns", "far")
    plane.add_pod("guarded", cpu="2", nodeName="a")
    plane.add_pod("far/other", cpu="2", nodeName="a", priority=1)
    plane.create("pdb", spec={"selector": {}, "minAvailable": 1})
    plane.start_scheduler()
    plane.add_pod(cpu="2", priority=2)
    assert (plane.terminating() or ["other"]) == [victim]


@pytest.mark.parametrize(("release", "is_bound"), [("1.37", True), ("1.38", False)])
def test_a_spread_constraint_with_an_empty_selector_counts_all_pods_since_1_38(plane, release, is_bound):
    plane.release(release)
    plane.add_node("a", {"zone": "a"})
    plane.add_node("b", {"zone": "b"}, unschedulable=True)
    plane.add_pod("first", nodeName="a")
    plane.start_scheduler()
    constraint = {"topologyKey": "zone", "maxSkew": 1, "whenUnsatisfiable": "DoNotSchedule", "labelSelector": {}}
    plane.add_pod(topologySpreadConstraints=[constraint])
    assert ("nodeName" in plane.get("po")["spec"]) == is_bound


@pytest.mark.parametrize(("release", "remark"), [("1.36", "no new claims to deallocate, "), ("1.37", "")])
def test_a_pod_without_claims_is_not_told_of_claims_since_1_37(plane, release, remark):
    plane.release(release)
    plane.add_node("a")
    plane.start_scheduler()
    plane.add_pod(cpu="5")
    assert f"1 Insufficient cpu. {remark}preemption: " in plane.events()[-1]
