"""The health and the subnets of nodes, and the pods of nodes that are tainted or gone."""

import time

import pytest

from harness.kube_api.control_plane_in_process import at
from kubette.apimachinery import meta, timestamps
from kubette.kube_controller_manager.startup import FatalError
from kubette.stdx import cluster_time
from kubette.stdx.clock import SETTING, SYSTEM_CLOCK
from kubette.stdx.clock_setting import Setting

TAINT = {"key": "k", "effect": "NoExecute"}
BINDING = {"apiVersion": "v1", "kind": "Binding", "metadata": {"name": "web"}, "target": {"name": "down"}}


def evicting(plane):
    """Return the nodes that have a NoExecute taint."""
    return [meta.name(node) for node in plane.all("no") if "NoExecute" in str(node["spec"])]


def test_a_silent_node_is_marked_with_its_pods_until_it_reports_again(plane):
    plane.create("ns", "kube-node-lease")
    plane.create("leases", "kube-node-lease/alive")
    plane.add_node("alive")
    plane.add_node("lost")
    plane.add_pod("pending", nodeName="lost")
    plane.add_pod(nodeName="lost")
    plane.make_ready("web")
    plane.start("nodelifecycle", "--node-monitor-grace-period=12s")
    plane.advance_to(14)
    plane.change("leases", "kube-node-lease/alive", renewTime=at(14).replace("Z", ".000000Z"))
    assert plane.reasons() == ["RegisteredNode"] * 2
    plane.advance_to(16)
    assert plane.reasons() == ["NodeNotReady", "Warning NodeNotReady"]
    assert plane.conditions("no", "lost")["Ready"] == "Unknown NodeStatusUnknown"
    assert (plane.conditions("po"), plane.conditions("po", "pending")) == ({"Ready": "False"}, {})
    taint = {"key": "node.kubernetes.io/unreachable", "timeAdded": at(15)}
    assert plane.get("no", "lost")["spec"]["taints"] == [taint | {"effect": one} for one in ("NoExecute", "NoSchedule")]
    plane.writes.clear()
    plane.advance_to(21)
    assert plane.writes == plane.events() == []
    expected = {
        "zone_health{zone=}": 50,
        "zone_size{zone=}": 2,
        "unhealthy_nodes_in_zone{zone=}": 1,
        "evictions_total{zone=}": 1,
        "update_all_nodes_health_duration_seconds_count": 5,
    }
    assert plane.metrics("node_collector_").items() >= expected.items()
    plane.make_ready("web")
    plane.start("nodelifecycle")
    assert plane.conditions("po") == {"Ready": "False"}
    plane.report("no", "lost", conditions=[{"type": "Ready", "status": "True"}])
    assert evicting(plane) == []
    plane.delete("no", "lost")
    assert plane.reasons()[-1] == "RemovingNode"


def test_nodes_are_evicted_one_by_one_and_not_while_too_many_are_down(plane):
    for name in "abc":
        plane.add_node(name, ready="False")
    plane.add_node("ignored", {"node.kubernetes.io/exclude-disruption": ""})
    plane.start("nodelifecycle")
    plane.add_node("d")
    assert plane.reasons() == ["RegisteredNode"] * 5
    plane.advance_to(6)
    assert plane.reasons() == ["Warning NodeEvictionStopped"] * 3
    plane.advance_to(11)
    assert plane.events() == evicting(plane) == []
    plane.delete("no", "c")
    plane.advance_to(24)
    assert evicting(plane) == []  # The first turn after a standstill takes a whole interval too.
    plane.advance_to(34)
    assert len(evicting(plane)) == 1
    plane.advance_to(36)
    assert evicting(plane) == ["a", "b"]


def test_a_step_of_the_clock_counts_for_a_node_that_was_lost_right_after_the_cluster_came_up(plane, monkeypatch):
    plane.create("ns", "kube-node-lease")
    plane.create("leases", "kube-node-lease/alive")
    plane.add_node("alive", ready="False")
    plane.add_node("lost", ready="False")
    plane.start("nodelifecycle")
    plane.advance_to(1)
    for name in ("alive", "lost"):
        plane.report("no", name, conditions=[{"type": "Ready", "status": "True", "lastHeartbeatTime": at(1)}])
    plane.advance_to(2)
    monkeypatch.setattr(cluster_time, "lead_s", lambda: 300.0)
    plane.advance_to(14)
    plane.change("leases", "kube-node-lease/alive", renewTime=at(14).replace("Z", ".000000Z"))
    plane.advance_to(26)
    assert evicting(plane) == ["lost"]


class Zones:
    """Nodes with a pod each, in the zone of their name's first letter. Their heartbeats are spread over ten seconds."""

    def __init__(self, plane, names):
        self._plane = plane
        self._names = names
        self._second = 0
        self.lost = set()
        plane.create("ns", "kube-node-lease")
        patient = [{"operator": "Exists", "effect": "NoExecute", "tolerationSeconds": 300}]
        for name in names:
            plane.add_node(name, {"topology.kubernetes.io/zone": name[0]})
            plane.create("leases", f"kube-node-lease/{name}")
            plane.add_pod(name, nodeName=name, tolerations=patient)
        plane.start("nodelifecycle", "taint-eviction-controller")
        self.run(20)

    def run(self, seconds):
        """Let time pass. No pod may be evicted while the scheduler could choose a lost node."""
        for _ in range(seconds):
            self._second += 1
            self._plane.advance_to(self._second)
            if self._plane.terminating():
                assert self.lost <= {meta.name(one) for one in self._plane.all("no") if one["spec"].get("taints")}
            for index, name in enumerate(self._names):
                if name not in self.lost and index * 3 % 10 == self._second % 10:
                    stamp = timestamps.format_time(SYSTEM_CLOCK.wall()).replace("Z", ".000000Z")
                    self._plane.change("leases", f"kube-node-lease/{name}", renewTime=stamp)


@pytest.fixture
def set_clock(plane, monkeypatch, tmp_path):
    def set_to(**setting):
        async def hear():
            cluster_time._follow_setting()

        (tmp_path / SETTING).write_text(Setting(time.time(), **setting).text())
        plane.run(hear())

    monkeypatch.setattr(SYSTEM_CLOCK, "folder", str(tmp_path))
    yield set_to
    SYSTEM_CLOCK.forget_setting()


@pytest.mark.parametrize("setting", [{"lead_s": 360}, {"speed": 60}], ids=["step", "speed"])
def test_a_moved_clock_evicts_from_a_lost_zone_only_when_all_its_nodes_are_tainted(plane, set_clock, setting):
    zone = ["a1", "a2", "a3", "a4", "a5", "a6"]
    zones = Zones(plane, [*zone, "b1"])
    zones.lost.update(zone)
    set_clock(**setting)
    zones.run(40)
    assert plane.terminating() == zone


def test_a_step_does_not_evict_from_one_node_before_it_notices_the_loss_of_another(plane, set_clock):
    zones = Zones(plane, ["a1", "b1", "c1"])
    zones.lost.add("a1")
    zones.run(60)
    assert evicting(plane) == ["a1"]
    zones.lost.add("b1")
    set_clock(lead_s=360)
    zones.run(25)
    assert plane.terminating() == ["a1", "b1"]


@pytest.mark.parametrize(("lost", "evicted_max"), [(7, 2), (8, 0)], ids=["most of a zone", "all nodes"])
def test_a_step_does_not_evict_what_a_disruption_would_have_spared(plane, set_clock, lost, evicted_max):
    names = [f"a{number}" for number in range(8)]
    zones = Zones(plane, names)
    zones.lost.update(names[:lost])
    set_clock(lead_s=3600)
    zones.run(45)
    assert len(plane.terminating()) <= evicted_max


def test_a_step_counts_for_the_nodes_that_wait_for_their_turn(plane, set_clock):
    zones = Zones(plane, ["a1", "a2", "a3", "b1"])
    for name in ("a1", "a2", "a3"):
        plane.report("no", name, conditions=[{"type": "Ready", "status": "False"}])
    set_clock(lead_s=360)
    zones.run(16)
    assert plane.terminating() == ["a1", "a2", "a3"]


def test_a_node_whose_clock_is_behind_delays_an_eviction_only_briefly(plane, set_clock):
    plane.create("ns", "kube-node-lease")
    plane.create("leases", "kube-node-lease/behind", spec={"renewTime": at(0).replace("Z", ".000000Z")})
    plane.add_node("behind")
    plane.add_node("a", taints=[TAINT])
    plane.add_pod(nodeName="a", tolerations=[TAINT | {"tolerationSeconds": 300}])
    plane.start("taint-eviction-controller")
    set_clock(lead_s=360)
    plane.advance(31)
    assert plane.terminating() == ["web"]


def test_a_toleration_runs_out_unless_the_taint_goes_first(plane):
    plane.start("taint-eviction-controller")
    plane.add_pod(nodeName="a", tolerations=[TAINT | {"tolerationSeconds": 10}])
    plane.add_node("a", taints=[TAINT])
    plane.advance(9)
    plane.change("no", "a", taints=None)
    assert plane.events() == ["TaintManagerEviction: Cancelling deletion of Pod default/web"]
    plane.change("no", "a", taints=[TAINT])
    plane.advance(9)
    plane.make_ready()
    assert plane.events() == []
    plane.refused["DELETE"] = 500
    plane.advance(1)
    plane.recover()
    assert plane.events() == ["TaintManagerEviction: Marking for deletion Pod default/web"]
    assert plane.conditions("po")["DisruptionTarget"] == "True DeletionByTaintManager"
    assert plane.metrics("taint_eviction_controller_pod_deletions_total") == {"": 1}
    plane.add_pod("late", nodeName="a")
    assert plane.terminating() == ["late", "web"]


def test_a_pod_is_evicted_once_although_its_cache_lags_or_it_is_already_terminating(plane):
    plane.add_node("a")
    plane.add_pod(nodeName="a")
    plane.add_pod("leaving", nodeName="a")
    plane.delete("po", "leaving")
    plane.start("taint-eviction-controller")
    with plane.lagging("po"):
        plane.change("no", "a", taints=[TAINT])
        plane.change("no", "a", taints=[TAINT, TAINT | {"key": "other"}])
    assert plane.metrics("taint_eviction_controller_pod_deletions_total") == {"": 2}
    assert plane.conditions("po", "leaving") == {"DisruptionTarget": "True DeletionByTaintManager"}


def test_a_pending_eviction_outlasts_a_longer_toleration_and_its_node(plane):
    plane.add_node("a", taints=[TAINT])
    plane.add_pod(nodeName="a", tolerations=[TAINT | {"tolerationSeconds": 10}])
    plane.start("taint-eviction-controller")
    plane.change("po", tolerations=[TAINT | {"tolerationSeconds": 1000}])
    plane.delete("no", "a")
    plane.advance(10)
    assert plane.terminating() == ["web"]


def test_a_new_controller_manager_taints_a_lost_node_anew_and_marks_pods_that_arrive_there(plane):
    plane.add_node("up")
    taint = {"key": "node.kubernetes.io/not-ready", "effect": "NoExecute"}
    plane.add_node("down", ready="False", taints=[taint | {"timeAdded": at(-100)}])
    plane.start("nodelifecycle")
    assert taint | {"timeAdded": at(0)} in plane.get("no", "down")["spec"]["taints"]
    plane.add_pod()
    plane.make_ready(ready="Unknown")
    plane.run(plane.client.request("POST", "/api/v1/namespaces/default/pods/web/binding", body=BINDING))
    plane.advance()
    assert plane.conditions("po")["Ready"] == "False"


def test_an_old_node_without_a_status_lives_by_its_lease_and_its_pods_are_left_alone(plane):
    plane.create("ns", "kube-node-lease")
    plane.create("leases", "kube-node-lease/renewing")
    for name in ("renewing", "silent"):
        plane.add_node(name, ready=None)
    plane.add_pod(nodeName="silent")
    plane.make_ready()
    plane.advance(100)
    plane.start("nodelifecycle")
    assert ["Ready" in plane.conditions("no", name) for name in ("renewing", "silent")] == [False, True]
    assert plane.conditions("po") == {"Ready": "True"}


def test_renewals_that_go_back_in_time_are_no_sign_of_life(plane):
    plane.create("ns", "kube-node-lease")
    plane.create("leases", "kube-node-lease/a", spec={"renewTime": at(3600).replace("Z", ".000000Z")})
    plane.add_node("a")
    plane.start("nodelifecycle", "--node-monitor-grace-period=12s")
    for second in (8, 16):
        plane.advance_to(second)
        plane.change("leases", "kube-node-lease/a", renewTime=at(second).replace("Z", ".000000Z"))
    assert plane.conditions("no", "a")["Ready"] == "Unknown NodeStatusUnknown"


def test_pods_of_missing_nodes_and_of_nodes_out_of_service_are_collected(plane):
    for name, ready in [("up", "True"), ("down", "False")]:
        plane.add_node(name, ready=ready, taints=[TAINT | {"key": "node.kubernetes.io/out-of-service"}])
        plane.add_pod(name, nodeName=name)
        plane.delete("po", name)
    plane.add_pod("staying", nodeName="down")
    plane.add_pod(nodeName="missing")
    plane.start("podgc")
    plane.advance(39)
    assert plane.names("po") == ["staying", "up", "web"]
    plane.refused["DELETE"] = 500
    plane.advance(2)
    assert plane.conditions("po") == {"DisruptionTarget": "True DeletionByPodGC"}
    plane.recover(20)
    assert plane.names("po") == ["staying", "up"]
    assert plane.metrics("pod_gc_collector_force_delete_") == {
        "pods_total{namespace=default,reason=out-of-service}": 1,
        "pods_total{namespace=default,reason=orphaned}": 2,
        "pod_errors_total{namespace=default,reason=orphaned}": 1,
    }


def test_a_node_gets_a_free_subnet_or_waits_for_one(plane, capsys):
    first = ["10.0.0.0/25", "fd00::/80"]
    plane.add_node("a", podCIDR=first[0], podCIDRs=first)
    plane.start(
        "nodeipam",
        "ttl",
        "--cluster-cidr=10.0.0.0/24,fd00::/79",
        "--node-cidr-mask-size-ipv4=25",
        "--node-cidr-mask-size-ipv6=80",
    )
    plane.refused["PATCH /api/v1/nodes/b"] = 403
    plane.add_node("b")
    plane.add_node("c")
    plane.recover()
    assert plane.get("no", "c")["spec"]["podCIDRs"] == ["10.0.0.128/25", "fd00::1:0:0:0/80"]
    assert plane.events() == ["CIDRNotAvailable: Node b status is now: CIDRNotAvailable"]
    assert "Traceback" not in capsys.readouterr().err
    plane.delete("no", "a")
    plane.advance(3)
    assert plane.get("no", "b")["spec"]["podCIDRs"] == first
    assert meta.annotations(plane.get("no", "b")) == {"node.alpha.kubernetes.io/ttl": "0"}
    for ranges, message in [
        ("10.1.0.0/16", "out the range"),
        ("", "at least one"),
        ("10.0.0.0/8", "too big"),
        ("10.0.0.0/24,10.1.0.0/24", "each family"),
        ("10.0.0.0/24,fd00::/79", "not allowed with dual-stack"),
    ]:
        with pytest.RaisesGroup(pytest.RaisesExc(FatalError, match=message), allow_unwrapped=True):
            plane.start("nodeipam", f"--cluster-cidr={ranges}", "--node-cidr-mask-size=25")


def add_pod_with_device(plane, *tolerations):
    request = {"name": "gpu", "exactly": {"deviceClassName": "gpu"}}
    plane.create("resourceclaims", spec={"devices": {"requests": [request]}})
    pod = plane.add_pod(nodeName="a", resourceClaims=[{"name": "gpu", "resourceClaimName": "web"}])
    result = {"request": "gpu", "driver": "gpu.test", "pool": "a", "device": "one", "tolerations": tolerations}
    consumer = {"resource": "pods", "name": "web", "uid": meta.uid(pod)}
    plane.report("resourceclaims", allocation={"devices": {"results": [result]}}, reservedFor=[consumer])


def add_taint_rule(plane, effect):
    taint = {"key": "hot", "effect": effect}
    plane.create("devicetaintrules", spec={"deviceSelector": {"driver": "gpu.test"}, "taint": taint})


def test_a_taint_rule_tells_what_it_would_evict_then_what_is_pending_then_that_it_is_done(plane):
    def shown():
        return plane.conditions("devicetaintrules", detail="message")["EvictionInProgress"]

    plane.release("1.37")
    add_pod_with_device(plane, {"operator": "Exists", "effect": "NoExecute", "tolerationSeconds": 30})
    pool = {"name": "a", "resourceSliceCount": 1}
    devices = [{"name": "one"}, {"name": "two"}]
    plane.create("resourceslices", spec={"driver": "gpu.test", "nodeName": "a", "pool": pool, "devices": devices})
    plane.start("device-taint-eviction-controller")
    add_taint_rule(plane, "None")
    selected = "2 published devices selected. 1 allocated device selected."
    assert shown().startswith(f"False {selected} 1 pod would be evicted in 1 namespace if the effect was NoExecute.")
    plane.change("devicetaintrules", taint={"effect": "NoExecute"})
    assert shown() == "True 1 pod needs to be evicted in 1 namespace."
    plane.advance(45)
    assert plane.terminating() == ["web"]
    assert shown() == "False 1 pod evicted since starting the controller."


@pytest.mark.parametrize(("release", "evicted"), [("1.37", ["web"]), ("1.38", [])])
def test_a_toleration_of_all_effects_prevents_the_eviction_from_a_device_since_1_38(plane, release, evicted):
    plane.release(release)
    add_pod_with_device(plane, {"operator": "Exists"})
    plane.start("device-taint-eviction-controller")
    add_taint_rule(plane, "NoExecute")
    assert plane.terminating() == evicted
