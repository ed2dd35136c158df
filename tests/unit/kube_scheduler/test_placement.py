"""What affinities, spreading and resources make of three nodes. `test_arrays.py` has the same for large clusters."""

from harness.samples.random_clusters import GPU, HOSTNAME, PREFERRED, REQUIRED, ZONE
from kubette.api.releases import Release
from kubette.apimachinery import selectors
from kubette.component_base.feature_gates import FeatureGates
from kubette.kube_scheduler import profiles
from kubette.kube_scheduler.cache import Cache
from kubette.kube_scheduler.framework import Snapshot

WEB = {"matchLabels": {"app": "web"}}
TERM = {"topologyKey": ZONE, "labelSelector": WEB}


def pod(name="new", namespace="ns", container=None, **spec):
    metadata = {"name": name, "namespace": namespace, "labels": {"app": "web", "name": name}}
    return {"metadata": metadata, "spec": {"containers": [container or {}], **spec}}


def verdicts(plugin, new, *on_a, **args):
    """Return the plugin's weighted score of each node, or None for a refusal.

    Node a is in zone x and has an image, b is in zone y and has a soft taint, and c is in no zone.
    """
    cache = Cache()
    for name, zone in [("a", {ZONE: "x"}), ("b", {ZONE: "y"}), ("c", {})]:
        images = [{"names": ["host:5000/app:latest"], "sizeBytes": 1500 << 20}] * (name == "a")
        cache.set_node(
            {
                "metadata": {"name": name, "labels": {HOSTNAME: name, **zone}},
                "spec": {"taints": [{"key": "k", "effect": "PreferNoSchedule"}] * (name == "b")},
                "status": {"allocatable": {"cpu": "1", "memory": "1000Mi", "pods": "9"}, "images": images},
            }
        )
    for other in on_a:
        cache.assume_pod(other, "a")
    entry = {"pluginConfig": [{"name": plugin, "args": args}]}
    profile = profiles.build(entry, Release(1, 37, 0), FeatureGates("v1.37.0")).profile
    snapshot = Snapshot(cache.nodes(), {"other": {"app": "web"}}, lambda _: selectors.from_label_selector(WEB))
    refused = profile.rejections(new, snapshot, snapshot.nodes)
    scores = profile.scores(new, snapshot, snapshot.nodes).get(plugin, [0] * 3)
    return [None if name in refused else score for name, score in zip("abc", scores, strict=True)]


def test_a_node_is_preferred_for_its_labels_and_images_and_avoided_for_its_taints():
    def zones(*values):
        return {"matchExpressions": [{"key": ZONE, "operator": "In", "values": values}]}

    new = pod(affinity={"nodeAffinity": {PREFERRED: [{"weight": 10, "preference": zones("x")}]}})
    added = {REQUIRED: {"nodeSelectorTerms": [zones("x", "y")]}, PREFERRED: [{"weight": 40, "preference": zones("y")}]}
    assert verdicts("NodeAffinity", new, addedAffinity=added) == [50, 200, None]
    assert verdicts("TaintToleration", pod()) == [300, 0, 300]
    assert verdicts("ImageLocality", pod(container={"image": "host:5000/app"})) == [48, 0, 0]
    assert verdicts("NodeName", pod(nodeName="b")) == [None, 0, None]


def test_pods_attract_and_repel_each_other_in_both_directions():
    preferred = {PREFERRED: [{"weight": 5, "podAffinityTerm": TERM}]}
    for affinity, as_new, as_old in [
        ({"podAffinity": preferred}, [200, 0, 0], [200, 0, 0]),
        ({"podAntiAffinity": preferred}, [0, 200, 200], [0, 200, 200]),
        ({"podAffinity": {REQUIRED: [TERM]}}, [0, None, None], [200, 0, 0]),
        ({"podAntiAffinity": {REQUIRED: [TERM]}}, [None, 0, 0], [None, 0, 0]),
    ]:
        assert verdicts("InterPodAffinity", pod(affinity=affinity), pod("old")) == as_new
        assert verdicts("InterPodAffinity", pod(), pod("old", affinity=affinity)) == as_old
    for scope, on_b in [({}, 0), ({"namespaces": ["other"]}, None), ({"namespaceSelector": WEB}, None)]:
        new = pod(affinity={"podAffinity": {REQUIRED: [TERM | scope]}})
        assert verdicts("InterPodAffinity", new, pod("old", "other")) == [0, on_b, None]


def test_spreading_counts_the_pods_and_the_domains_that_its_constraint_means():
    hard = TERM | {"maxSkew": 1, "whenUnsatisfiable": "DoNotSchedule"}
    for change, selector, expected in [
        ({"nodeTaintsPolicy": "Honor"}, {}, [None, 0, None]),
        ({"matchLabelKeys": ["name"]}, {}, [0, 0, None]),
        ({"whenUnsatisfiable": "ScheduleAnyway"}, {}, [0, 200, 0]),
        ({}, {ZONE: "x"}, [0, None, None]),
        ({"minDomains": 2}, {ZONE: "x"}, [None] * 3),
        ({"nodeAffinityPolicy": "Ignore"}, {ZONE: "x"}, [None] * 3),
    ]:
        new = pod(topologySpreadConstraints=[hard | change], nodeSelector=selector)
        assert verdicts("PodTopologySpread", new, pod("old")) == expected, change
    for namespace, on_a in [("ns", None), ("other", 0)]:
        found = verdicts(
            "PodTopologySpread", pod(), pod("old", namespace), defaultingType="List", defaultConstraints=[hard]
        )
        assert found == [on_a, 0, None]


def test_resources_are_scored_by_the_strategy_and_its_weights():
    new = pod(container={"resources": {"requests": {"cpu": "500m", GPU: "1"}}})
    weights = [{"name": "cpu", "weight": 2}, {"name": "memory"}]
    ratio = {"shape": [{"utilization": 20, "score": 0}, {"utilization": 70, "score": 10}]}
    for kind, expected in [
        ("LeastAllocated", [46, 60, 60]),
        ("MostAllocated", [53, 40, 40]),
        ("RequestedToCapacityRatio", [67, 60, 60]),
    ]:
        strategy = {"type": kind, "resources": weights, "requestedToCapacityRatio": ratio}
        assert (
            verdicts(
                "NodeResourcesFit", new, pod("old"), scoringStrategy=strategy, ignoredResourceGroups=["example.com"]
            )
            == expected
        )


def test_host_ports_collide_only_on_the_same_address_and_protocol():
    port = {"hostPort": 80, "hostIP": "10.0.0.1", "protocol": "TCP"}
    old = pod("old", initContainers=[{"restartPolicy": "Always", "ports": [port]}, {"ports": [{"hostPort": 81}]}])
    for change, on_a in [
        ({}, None),
        ({"hostIP": ""}, None),
        ({"hostIP": "10.0.0.2"}, 0),
        ({"protocol": "UDP"}, 0),
        ({"hostPort": 81}, 0),
    ]:
        assert verdicts("NodePorts", pod(container={"ports": [port | change]}), old) == [on_a, 0, 0]
