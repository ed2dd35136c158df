"""All nodes at once say what one node after another says, while nodes and pods come, change and go."""

import subprocess
import sys
from random import Random
from typing import Any

import pytest

from harness.samples import random_clusters
from kubette.api.releases import Release
from kubette.apimachinery import meta, selectors
from kubette.component_base.feature_gates import FeatureGates
from kubette.kube_scheduler import preemption, profiles
from kubette.kube_scheduler.arrays import table
from kubette.kube_scheduler.arrays.profile import ArrayProfile
from kubette.kube_scheduler.cache import Cache
from kubette.kube_scheduler.framework import FitError, Profile, Snapshot

pytestmark = pytest.mark.slow


def answers(profile: Profile, pod: dict[str, Any], snapshot: Snapshot) -> Any:
    try:
        nodes = profile.feasible(pod, snapshot)
    except FitError as failure:
        return failure.rejections, preemption.preempt(profile, pod, snapshot, failure, [])
    refused, totals = profile.rejections(pod, snapshot, snapshot.nodes), profile.totals(pod, snapshot, nodes)
    best = {node.name for node, total in zip(nodes, totals, strict=True) if total == max(totals)}
    assert {
        profile.winner(pod, snapshot, refused, (place + 0.5) / len(best)).name for place in range(len(best))
    } == best
    return refused, profile.scores(pod, snapshot, nodes), totals


def siblings(pod: dict[str, Any]) -> selectors.Selector:
    return selectors.from_label_selector({"matchLabels": meta.labels(pod)})


@pytest.mark.parametrize(
    "seeds",
    [
        range(3),
        pytest.param(range(3, 12), marks=pytest.mark.more),
        pytest.param(range(12, 300), marks=pytest.mark.long),
    ],
    ids=["few", "some", "many"],
)
def test_arrays_agree_with_their_naive_twin(seeds: range, monkeypatch: pytest.MonkeyPatch) -> None:
    refusers = set()
    for seed in seeds:
        dice, cache = Random(seed), Cache()
        monkeypatch.setattr(table, "COLUMNS_MAX", dice.choice([20, 1024, 1024]))
        naive = profiles.build(random_clusters.profile(dice, "any"), Release(1, 33, 0), FeatureGates("v1.37.0")).profile
        fast = ArrayProfile(naive.filters, naive.scorers, table.Table())
        templates = [random_clusters.pod(dice, "new") for _ in range(15)]  # few, so that columns are asked for again
        for step in range(90):
            name, other = f"n{dice.randrange(12)}", dice.choice(templates)
            metadata = (
                other["metadata"]
                | {"name": f"p{dice.randrange(30)}"}
                | random_clusters.some(dice, 0.1, {"deletionTimestamp": "now"})
            )
            cache.set_pod(
                {
                    "metadata": metadata,
                    "spec": other["spec"] | {"nodeName": f"n{dice.randrange(12)}", "priority": -dice.randrange(3)},
                }
            )
            if (change := dice.random()) < 0.4:
                cache.set_node(random_clusters.node(dice, name))
            elif change < 0.5:
                cache.remove_node(name)
            else:
                cache.remove_pod(f"default/p{dice.randrange(30)}")
            if step == 30:
                cache.observe(fast.table)
            if step >= 30:
                snapshot = Snapshot(
                    cache.nodes(), {one: {"team": dice.choice("ab")} for one in random_clusters.NAMESPACES}, siblings
                )
                pod = dice.choice(templates)
                expected = answers(naive, pod, snapshot)
                assert answers(fast, pod, snapshot) == expected, (seed, step)
                refusers |= {one.plugin for one in expected[0].values()}
    assert len(refusers) == 7


def test_an_equal_pod_costs_only_the_rows_that_changed() -> None:
    dice, cache, columns, asked = Random(0), Cache(), table.Table(), []
    cache.observe(columns)
    for name in "abc":
        cache.set_node(random_clusters.node(dice, name))

    def counts() -> list[int]:
        return columns.numbers("pods", lambda node: asked.append(node.name) or len(node.pods), reads_pods=True).tolist()

    assert counts() == [0, 0, 0]
    cache.assume_pod(random_clusters.pod(dice, "web"), "b")
    assert counts() == counts() == [0, 1, 0]
    assert asked == ["a", "b", "c", "b"]


def test_the_program_is_imported_without_numpy() -> None:
    subprocess.run(
        [sys.executable, "-c", "import sys, kubette.kube_scheduler.__main__; assert 'numpy' not in sys.modules"],
        check=True,
    )
