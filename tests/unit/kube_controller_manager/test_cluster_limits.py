"""The plans for nodes, endpoints, quotas and devices, on both sides of their limits."""

import math

from harness.kube_api.control_plane_in_process import START, at
from kubette.kube_controller_manager import endpoint_slices
from kubette.kube_controller_manager.attach_detach import plan as attachments
from kubette.kube_controller_manager.device_taint_eviction import plan as device_taints
from kubette.kube_controller_manager.disruption import stale_conditions
from kubette.kube_controller_manager.endpoints import plan as endpoints
from kubette.kube_controller_manager.endpointslice import plan as slices
from kubette.kube_controller_manager.node_lifecycle import plan as lifecycle
from kubette.kube_controller_manager.resource_quota import usage


def node(*readiness, **labels):
    conditions = [{"type": "Ready", "status": one, "lastHeartbeatTime": "now"} for one in readiness]
    return {"metadata": {"creationTimestamp": at(0), "labels": labels}, "status": {"conditions": conditions}}


def test_a_grace_period_counts_from_the_last_heartbeat_or_else_from_the_creation():
    for one, known, last_s in [
        (node(), None, 130),
        (node("True"), None, 140),
        (node("True"), lifecycle.Health("True"), 140),
    ]:
        health = lifecycle.observe(known, one, None, 100, START + 30)
        assert [lifecycle.is_silent(one, health, 40, 60, now) for now in (last_s, last_s + 1)] == [False, True]


def test_a_zone_is_known_by_either_label_in_either_spelling():
    for prefix in ("topology", "failure-domain.beta"):
        found = [lifecycle.zone_of(node(**{f"{prefix}.kubernetes.io/{part}": "x"})) for part in ("region", "zone")]
        assert found == ["x:\0:", ":\0:x"]


def test_a_mounted_volume_is_taken_only_from_a_node_that_is_down():
    for ready, waited_s, forces, expected in [
        ("False", 361, True, True),
        ("False", 360, True, False),
        ("True", 361, True, False),
        ("False", 361, False, False),
    ]:
        assert attachments.may_force_detach(node(ready), waited_s, forces_on_timeout=forces) == expected


def test_a_service_has_the_addresses_of_its_families():
    def pod(*ips):
        return {"metadata": {"name": ips[0], "uid": ips[0]}, "status": {"podIPs": [{"ip": ip} for ip in ips]}}

    pods = [pod("10.0.0.1", "fd00::1"), pod("10.0.0.2")]
    service = {"metadata": {"name": "s", "uid": "s"}, "spec": {"ipFamilies": ["IPv6", "IPv4"]}}
    [subset] = endpoints.subsets(service, pods)
    assert [one["ip"] for one in subset["notReadyAddresses"]] == ["fd00::1"]
    created = slices.plan_slices(service, pods, [], {}, 9).create
    assert [(one["addressType"], len(one["endpoints"])) for one in created] == [("IPv6", 1), ("IPv4", 2)]
    service["spec"] = {"clusterIP": "fd00::9"}
    assert slices.plan_slices(service, pods, created, {}, 9) == endpoint_slices.Changes(delete=created[1:])
    service["metadata"]["deletionTimestamp"] = at(0)
    assert slices.plan_slices(service, pods, [], {}, 9).create == []


def test_ports_differ_by_each_of_their_fields():
    port = {"name": "a", "port": 1, "protocol": "UDP", "appProtocol": "a"}
    for change in ({"name": "b"}, {"port": 2}, {"protocol": "SCTP"}, {"appProtocol": "b"}):
        assert endpoint_slices.ports_key([port]) != endpoint_slices.ports_key([port | change])


def test_a_quota_shows_the_usage_only_of_what_can_be_counted():
    counted = ["hugepages-2Mi", "requests.a.test/gpu", "services", "services.nodeports", "limits.cpu"]
    hard = dict.fromkeys([*counted, "limits.a.test/gpu", "requests.other", "requests.kubernetes.io/x"], "1")
    quota = {"spec": {"hard": hard}, "status": {"used": {"services": "3", "services.nodeports": "0", "gone": "1"}}}
    assert usage.used(quota, {}, ["services"]) == dict.fromkeys(counted, "0") | {"services": "3"}


def test_a_disruption_becomes_stale_unless_it_is_the_kubelets():
    for change, expected in [
        ({}, START + 120),
        ({"status": "False"}, None),
        ({"reason": "TerminationByKubelet"}, None),
    ]:
        condition = {"type": "DisruptionTarget", "status": "True", "lastTransitionTime": at(0), **change}
        assert stale_conditions.stale_at({"metadata": {}, "status": {"conditions": [condition]}}) == expected


def test_only_the_untolerated_taints_of_the_newest_slices_evict():
    taint = {"key": "k", "effect": "NoExecute"}
    pool = [
        {"spec": {"pool": {"generation": number}, "devices": [{"name": "d", "taints": [taint] * number}]}}
        for number in (1, 2)
    ]
    assert device_taints.taints_of({"driver": "x", "pool": "p", "device": "d"}, pool, []) == [taint] * 2
    tolerated = taint | {"operator": "Exists"}
    assert device_taints.eviction_time(taint, [tolerated, tolerated | {"tolerationSeconds": 5}]) == math.inf
