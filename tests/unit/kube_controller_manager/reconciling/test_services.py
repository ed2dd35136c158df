"""The endpoints of Services, their ranges, and disruption budgets."""

from harness.kube_api.control_plane_in_process import LABELS, at, owned_by, workload
from kubette.apimachinery import meta
from kubette.kube_controller_manager.endpoints import plan
from kubette.kube_controller_manager.endpointslice import plan as slice_plan

ZONE = "topology.kubernetes.io/zone"
PORT = {"name": "http", "port": 80, "protocol": "TCP", "appProtocol": "http"}


def endpoints(plane):
    [only] = plane.all("endpointslices")
    return only.get("endpoints") or []


def test_endpoints_follow_a_pod_its_node_and_its_service_despite_refusals(plane):
    plane.create("ep", "stale")
    plane.create("ep", "lock", {"annotations": {plan.LEADER: "x"}})
    plane.add_node("a")
    pod = plane.add_pod(nodeName="a", hostname="h", subdomain="web")
    plane.start("endpoint", "endpointslice")
    plane.refused["POST"] = 403
    plane.create("svc", spec={"selector": LABELS, "ports": [PORT], "clusterIP": "None"})
    assert set(plane.reasons()) == {"Warning FailedToCreateEndpoint", "Warning FailedToUpdateEndpointSlices"}
    plane.recover()
    plane.refused["PUT"] = 403
    plane.make_ready(podIP="10.0.0.1")
    assert set(plane.reasons()) == {"Warning FailedToUpdateEndpoint", "Warning FailedToUpdateEndpointSlices"}
    plane.recover()
    plane.delete("ep")
    plane.patch("no", "a", metadata={"labels": {ZONE: "x"}})
    target = {"kind": "Pod", "namespace": "default", "name": "web", "uid": meta.uid(pod)}
    shared = {"hostname": "h", "nodeName": "a", "targetRef": target}
    conditions = {"ready": True, "serving": True, "terminating": False}
    assert plane.get("ep")["subsets"] == [{"addresses": [{"ip": "10.0.0.1", **shared}], "ports": [PORT]}]
    assert endpoints(plane) == [{"addresses": ["10.0.0.1"], "zone": "x", "conditions": conditions, **shared}]
    plane.delete("po")
    assert "subsets" not in plane.get("ep")
    assert endpoints(plane)[0]["conditions"] == {"ready": False, "serving": True, "terminating": True}
    for team in ("with a pod", "without one"):
        labels = {"team": team.replace(" ", "-")}
        plane.patch("svc", metadata={"labels": labels})
        for one in (plane.get("ep"), *plane.all("endpointslices")):
            assert meta.labels(one).items() > {**labels, "service.kubernetes.io/headless": ""}.items()
        plane.patch("po", metadata={"labels": None})
        assert endpoints(plane) == []
    plane.delete("svc")
    assert plane.names("ep") == ["lock"]


def test_an_ipv4_mapped_pod_address_becomes_an_ipv4_endpoint():
    metadata = {"name": "web", "namespace": "default", "uid": "1"}
    status = {"podIPs": [{"ip": "FD00:0::1"}, {"ip": "::ffff:10.0.0.1"}]}
    pod = {"metadata": metadata, "spec": {}, "status": status}
    for family, address in (("IPv4", "10.0.0.1"), ("IPv6", "fd00::1")):
        service = {"metadata": metadata, "spec": {"ipFamilies": [family], "ports": [PORT]}}
        (subset,) = plan.subsets(service, [pod])
        assert [one["ip"] for one in subset["notReadyAddresses"]] == [address]
        assert slice_plan.endpoint(service, pod, family, {})["addresses"] == [address]


def test_a_slice_is_created_once_while_its_cache_lags(plane):
    plane.start("endpointslice")
    with plane.lagging("endpointslices"):
        plane.create("svc", spec={"selector": LABELS, "ports": [PORT]})
        plane.add_pod()
        plane.advance(3)
    assert sum(write.startswith("POST") for write in plane.writes) == 1


def test_too_many_addresses_are_cut_in_proportion_and_the_unready_ones_first():
    for before, after in [
        ([(600, 400)], [(600, 400)]),
        ([(600, 300), (200, 100)], [(600, 150), (200, 50)]),
        ([(1500, 5), (500, 0)], [(750, 0), (250, 0)]),
    ]:
        subsets = [{"addresses": [{}] * ready, "notReadyAddresses": [{}] * others} for ready, others in before]
        assert plan.truncate(subsets) == (before != after)
        assert [(len(one["addresses"]), len(one.get("notReadyAddresses", ()))) for one in subsets] == after


def test_automatic_hints_end_with_their_annotation_or_with_a_zone(plane):
    plane.add_node("control", {"node-role.kubernetes.io/control-plane": ""})
    for number, name in enumerate("ab", 1):
        plane.add_node(name, {ZONE: name})
        plane.add_pod(name, nodeName=name)
        plane.make_ready(name, podIP=f"10.0.0.{number}")
    plane.start("endpointslice")
    plane.create("svc", spec={"selector": LABELS, "ports": [PORT]})
    enabled = ["TopologyAwareHintsEnabled"]
    disabled = ["Warning TopologyAwareHintsDisabled"]
    for mode, reasons in [("Auto", enabled), (None, disabled), ("auto", enabled)]:
        plane.patch("svc", metadata={"annotations": {"service.kubernetes.io/topology-mode": mode}})
        assert plane.reasons() == reasons
        assert ["hints" in one for one in endpoints(plane)] == [bool(mode)] * 2
    plane.report("no", "b", conditions=[{"type": "Ready", "status": "False"}])
    assert plane.reasons() == disabled


def test_endpoints_are_mirrored_up_to_a_limit_while_their_service_has_no_selector(plane):
    plane.start("endpointslicemirroring", "--mirroring-max-endpoints-per-subset=1")
    shared = {"hostname": "h", "nodeName": "a", "targetRef": {"kind": "Pod", "name": "p"}}
    plane.create("ep", subsets=[{"addresses": [{"ip": "10.0.0.1", **shared}, {"ip": "10.0.0.2"}], "ports": [PORT]}])
    plane.create("svc", spec={"ports": [PORT]})
    plane.delete("endpointslices", *plane.names("endpointslices"))
    assert endpoints(plane) == [{"addresses": ["10.0.0.1"], "conditions": {"ready": True}, **shared}]
    assert plane.reasons() == ["Warning TooManyAddressesToMirror"]
    plane.change("svc", selector=LABELS)
    assert plane.names("endpointslices") == []


def test_a_deleted_range_stays_for_its_addresses_and_for_ten_seconds(plane):
    plane.start("service-cidr-controller")
    plane.create("servicecidrs", spec={"cidrs": ["10.9.0.0/24"]})
    assert plane.conditions("servicecidrs") == {"Ready": "True"}
    labels = {"ipaddress.kubernetes.io/managed-by": "ipallocator.k8s.io"}
    plane.create(
        "ipaddresses", "10.9.0.1", {"labels": labels}, spec={"parentRef": {"resource": "services", "name": "s"}}
    )
    plane.delete("servicecidrs")
    plane.delete("ipaddresses", "10.9.0.1")
    plane.advance_to(9.9)
    assert plane.conditions("servicecidrs") == {"Ready": "False Terminating"}
    plane.advance_to(10.1)
    assert plane.names("servicecidrs") == []


def test_a_budget_counts_each_workload_once_and_forgets_an_eviction_that_never_came(plane):
    deployment = plane.create("deploy", spec=workload(replicas=2))
    replica_set = plane.create("rs", "web", owned_by(deployment), spec=workload(replicas=7))
    plane.add_pod("a", owned_by(replica_set))
    plane.add_pod("b", owned_by(deployment))
    plane.add_pod("c", owned_by(plane.create("sts", spec=workload())))
    plane.make_ready()
    plane.start("disruption")
    plane.create("pdb", spec={"selector": {"matchLabels": LABELS}, "maxUnavailable": 1})
    at_rest = {"expectedPods": 3, "desiredHealthy": 2, "currentHealthy": 3, "disruptionsAllowed": 1}
    assert plane.counts("pdb") == at_rest
    plane.report("pdb", disruptedPods={"a": at(-110), "gone": at(0)})
    plane.advance_to(9.9)
    assert plane.status("pdb")["disruptedPods"] == {"a": at(-110)}
    assert plane.conditions("pdb") == {"DisruptionAllowed": "False InsufficientPods"}
    assert plane.events() == []
    plane.advance_to(10.1)
    assert plane.counts("pdb") == at_rest
    assert plane.reasons() == ["Warning NotDeleted"]
    plane.create("pdb", "second", spec={"selector": {}})
    assert plane.counts("pdb", "second") == {"currentHealthy": 3}
    plane.add_pod("bare")
    assert plane.reasons() == ["Warning MultiplePodDisruptionBudgets", "Warning UnmanagedPods"]
    plane.change("pdb", selector={"matchLabels": {"app": "none"}})
    assert plane.reasons() == ["NoPods"]
