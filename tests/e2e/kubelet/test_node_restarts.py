"""A node reboots, or its kubelet or runtime restarts, under a pod of each kind at each moment of its life.

Afterwards every pod works or is gone. When all are deleted, nothing of them is left on the node.
"""

import contextlib
import itertools
import random
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from harness.clusters.cluster import Cluster
from harness.faults.node_restarts import HELD_MOMENTS, MANNERS, RACING_MOMENTS, TARGETS, Node
from harness.faults.pod_kinds import KINDS, NEED_LOOP_DEVICES
from harness.session import rotation

pytestmark = [pytest.mark.root, pytest.mark.needs("nft"), pytest.mark.any_style]

SEED = rotation.seed()
# The device plugin has three devices, so a run cannot have a pod of each kind at all moments.
MOMENT_PAIRS = [HELD_MOMENTS[:2], HELD_MOMENTS[2:], RACING_MOMENTS]


@pytest.fixture(scope="module")
def own(style: str, new_cluster: Callable[..., Cluster]) -> Iterator[Cluster]:
    cluster = new_cluster(f"restarts-{style}")
    cluster.boot_prepared(workers=1, style=style)
    yield cluster
    cluster.remove()


@pytest.fixture(scope="module")
def node(own: Cluster) -> Iterator[Node]:
    with contextlib.closing(Node(own)) as made:
        yield made


@pytest.mark.parametrize("target", TARGETS)
def test_a_sample_of_pods_works_or_is_gone_after_a_restart(node: Node, target: str) -> None:
    chance = random.Random(f"{SEED} {target}")
    # Loop devices belong to the host, where the tests of other workers attach and detach them too.
    candidates = [kind for kind in KINDS if kind not in NEED_LOOP_DEVICES]
    kinds = chance.sample(candidates, len(HELD_MOMENTS))
    node.run(target, chance.choice(MANNERS), zip(kinds, HELD_MOMENTS, strict=True), chance)


@pytest.mark.long
@pytest.mark.timeout(1800)
@pytest.mark.parametrize("moments", MOMENT_PAIRS, ids="-".join)
@pytest.mark.parametrize("manner", MANNERS)
@pytest.mark.parametrize("target", TARGETS)
def test_every_pod_works_or_is_gone_after_a_restart(
    node: Node, target: str, manner: str, moments: tuple[str, ...]
) -> None:
    chance = random.Random(f"{SEED} {target} {manner} {moments}")
    kinds = [kind for kind in KINDS if kind not in NEED_LOOP_DEVICES or Path("/dev/loop-control").exists()]
    node.run(target, manner, itertools.product(kinds, moments), chance)


def test_nobody_learns_how_a_container_has_ended_in_a_reboot(own: Cluster) -> None:
    """Otherwise a Job would count a program as complete that has only obeyed SIGTERM."""
    script = "trap 'exit 0' TERM; sleep 1000 & wait"
    on_worker = '--overrides={"spec": {"nodeName": "node01"}}'
    own.kubectl("run", "obedient", "--image=busybox", "--restart=Never", on_worker, "--", "sh", "-c", script)
    own.kubectl.wait("condition=Ready", "pod/obedient")
    own("machine", "reboot", "node01")
    own.kubectl.wait("jsonpath={..state.terminated.reason}", "pod/obedient", timeout_s=90)
    ending = "{.status.phase} {..state.terminated.reason} {..state.terminated.exitCode}"
    assert own.kubectl.jsonpath(ending, "pod/obedient") == "Failed Unknown 255"
    own.kubectl("delete", "pod/obedient")
