"""Limits of the storage plugins and of preemption, and the plugins of other packages."""

import types

import pytest

from kubette.api.releases import Release
from kubette.apimachinery import meta
from kubette.component_base.feature_gates import FeatureGates
from kubette.kube_scheduler import own_plugins, preemption, profiles
from kubette.kube_scheduler.arrays.profile import ArrayProfile
from kubette.kube_scheduler.arrays.table import Table
from kubette.kube_scheduler.cache import Cache
from kubette.kube_scheduler.framework import FitError, Plugin, Profile, SchedulingError, Snapshot, Storage, unresolvable
from kubette.kube_scheduler.plugins import node_resources, storage_scores
from kubette.kube_scheduler.plugins.inter_pod_affinity import Term
from kubette.kube_scheduler.plugins.node_volume_limits import NodeVolumeLimits
from kubette.kube_scheduler.plugins.volume_binding import VolumeBinding


def pod(name="new", cpu="1", claims="", **spec):
    volumes = [{"name": one, "persistentVolumeClaim": {"claimName": one}} for one in claims]
    spec = {"containers": [{"resources": {"requests": {"cpu": cpu}}}], "volumes": volumes, **spec}
    return {"metadata": {"name": name, "namespace": "ns", "uid": name, "labels": {"app": name}}, "spec": spec}


def cluster(**pods_by_node):
    cache = Cache()
    for name, pods in pods_by_node.items():
        cache.set_node({"metadata": {"name": name}, "status": {"allocatable": {"cpu": "2", "pods": "9"}}})
        for one in pods:
            cache.assume_pod(one, name)
    return cache


def refusal(plugin, new, storage, *others):
    """Return why the node `n` refuses the pod, after checking that the arrays agree."""
    cache = cluster(n=others)
    table = Table()
    cache.observe(table)
    arguments = (new, cache.node("n"), Snapshot(cache.nodes(), storage=storage))
    found = Profile([plugin], []).rejection(*arguments)
    assert ArrayProfile([plugin], [], table).rejection(*arguments) == found
    return found and found.reasons[0]


def test_a_node_counts_used_attached_and_future_volumes_against_its_limit():
    storage = Storage(
        claims={
            f"ns/{name}": {"metadata": {}, "spec": {"volumeName": name, "storageClassName": "s"}} for name in "abcd"
        },
        volumes={name: {"spec": {"csi": {"driver": "disk", "volumeHandle": name}}} for name in "abc"},
        classes={"s": {"provisioner": "disk"}},
        attachments={"b": {"spec": {"nodeName": "n", "attacher": "disk", "source": {"persistentVolumeName": "b"}}}},
    )
    plugin = NodeVolumeLimits(requires_drivers=True)
    assert refusal(plugin, pod(claims="a"), storage) is None
    storage.drivers["disk"] = {"spec": {"preventPodSchedulingIfMissing": True}}
    assert refusal(plugin, pod(claims="a"), storage) == "disk CSI driver is not installed on the node"
    for claims, limit, fits in [("a", 1, True), ("ac", 3, True), ("c", 2, False), ("cd", 3, False), ("cd", None, True)]:
        storage.csi_nodes["n"] = {"spec": {"drivers": [{"name": "disk", "allocatable": {"count": limit}}]}}
        found = refusal(plugin, pod(claims=claims), storage, pod("old", claims="a"))
        assert found == (None if fits else "node(s) exceed max volume count"), (claims, limit)


def test_a_claim_that_cannot_be_used_is_named():
    new = pod(volumes=[{"name": "v", "ephemeral": {"volumeClaimTemplate": {}}}])
    assert refusal(VolumeBinding(), new, Storage()).startswith("waiting for ephemeral volume controller")
    owned = {"name": "new-v", "ownerReferences": [meta.controller_reference(new, "v1", "Pod")]}
    for metadata, phase, expected in [
        ({"name": "new-v"}, "Bound", "was not created for pod"),
        (owned | {"deletionTimestamp": "now"}, "Bound", "is being deleted"),
        (owned, "Lost", 'bound to non-existent persistentvolume "gone"'),
        (owned, "Pending", "unbound immediate"),
        (owned | {"annotations": {"pv.kubernetes.io/bind-completed": "yes"}}, "Bound", "non-existent pv(s)"),
    ]:
        claim = {"metadata": metadata, "spec": {"volumeName": "gone"}, "status": {"phase": phase}}
        assert expected in refusal(VolumeBinding(), new, Storage({"ns/new-v": claim}))


def test_a_shape_is_linear_between_its_points_and_flat_beyond_them():
    shape = [{"utilization": 20, "score": 2}, {"utilization": 60, "score": 10}, {"utilization": 80, "score": 5}]
    assert [node_resources.on_shape(shape, percent) for percent in (0, 20, 30, 60, 70, 99)] == [20, 20, 40, 100, 75, 50]
    demands = [storage_scores.Demand(name, 35, 100) for name in "aab"]
    assert [storage_scores.compute_score(demands, shape, shares_capacity=one) for one in (False, True)] == [50, 63]


def test_label_keys_compare_other_pods_with_the_terms_owner():
    for field, expected in [("matchLabelKeys", [True, False]), ("mismatchLabelKeys", [False, True])]:
        term = Term.of(pod("a"), {"topologyKey": "k", "labelSelector": {}, field: ["app", "absent"]})
        assert [term.matches(pod(name), Snapshot([])) for name in "ab"] == expected


def victims(cache, *budgets, args=None, **spec):
    """Return the victims on each candidate node, the best first, or the reason why there are none."""
    profile = Profile([node_resources.NodeResourcesFit()], [])
    new = pod(priority=5, **spec)
    snapshot = Snapshot(cache.nodes())
    with pytest.raises(FitError) as failure:
        profile.feasible(new, snapshot)
    verdict = preemption.preempt(profile, new, snapshot, failure.value, budgets, args=args)
    return verdict.message or ["".join(map(meta.name, one.victims)) for one in verdict.candidates]


def test_preemption_spares_budgets_then_priorities_then_numbers():
    def budget(app, namespace="ns", **status):
        return {
            "metadata": {"namespace": namespace},
            "spec": {"selector": {"matchLabels": {"app": app}}},
            "status": status,
        }

    cache = cluster(x=[pod("a"), pod("b")], y=[pod("c", "2", priority=1)], z=[pod("d", "2")])
    assert victims(cache, cpu="2") == ["d", "ab", "c"]
    assert victims(cache, budget("b"), budget("d")) == ["a", "c", "d"]
    for harmless in (budget("b", disruptionsAllowed=1), budget("b", "other"), budget("b", disruptedPods={"b": ""})):
        assert victims(cache, harmless) == ["b", "d", "c"]
    assert victims(cache, args={"minCandidateNodesAbsolute": 1}) == ["b"]
    assert victims(cache, budget("a"), cpu="2", args={"minCandidateNodesAbsolute": 1}) == ["c", "ab"]
    assert victims(cache, preemptionPolicy="Never") == "preemption: not eligible due to preemptionPolicy=Never."
    equals = cluster(x=[pod("a"), pod("b", priority=5)], y=[pod("c", "2", priority=5)])
    assert victims(equals, cpu="2").endswith("1 Insufficient cpu, 1 No preemption victims found for incoming pod.")


class Scripted(Plugin):
    def filter(self, state, pod, node):
        return self.args.get("refusal")

    def score(self, state, pod, node):
        return self.args["score"]


def test_a_plugin_of_another_package_is_weighted_and_its_mistakes_are_named(monkeypatch):
    def totals(kind=Scripted, **args):
        entry_point = types.SimpleNamespace(load=lambda: kind, value="own:Own")
        monkeypatch.setattr("importlib.metadata.entry_points", lambda **_: [entry_point])
        plugins = {"multiPoint": {"enabled": [{"name": "Own", "weight": 5}]}}
        entry = {"plugins": plugins, "pluginConfig": [{"name": "Own", "args": args}]}
        snapshot = Snapshot(cluster(n=[]).nodes())
        try:
            profile = profiles.build(entry, Release(1, 37, 0), FeatureGates("v1.37.0"), own_plugins.load).profile
            return profile.scores(pod(), snapshot, profile.feasible(pod(), snapshot))["Own"]
        except (profiles.ProfileError, SchedulingError, FitError) as error:
            return str(error)

    assert [totals(score=0), totals(score=100)] == [[0], [500]]
    assert "invalid score 101" in totals(score=101)
    assert totals() == "running Score plugin \"Own\": KeyError: 'score'"
    assert totals(refusal=unresolvable("costly")) == "0/1 nodes are available: 1 costly."
    assert "it should return None" in totals(refusal=True)
    assert "own:Own is no subclass" in totals(dict)
