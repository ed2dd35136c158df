"""Decides which tests of a parallel run share a worker, and in which order the workers take them.

A cluster needs much CPU time at once, and too many clusters make each other's tests time out. But a test with a cluster
also waits a lot. So one worker starts no clusters, and fills the idle time with the other tests.
"""

import functools
from pathlib import Path

from xdist.scheduler import LoadScopeScheduling
from xdist.workermanage import WorkerController

from harness.session.course_table import HERE as COURSE
from harness.session.course_table import STYLE
from harness.session.isolation import CONNECTED_WORKER

ROOT = Path(__file__).parents[3]
E2E = "tests/e2e/"
SHARED_CLUSTER = f"{E2E}shared-cluster"
# The tests of the first style would take too long on one cluster, so the course has its own.
COURSE_CLUSTER = f"{E2E}course-cluster"
INSTALLATION = f"{E2E}test_installation.py"  # It needs the computer's network.
DOCUMENTS = f"{E2E}test_documentation.py"
MATRIX = f"{E2E}test_interruptions.py::test_every_step"
# A new user types these documents one after the other, in a shell that has seen no others.
FIRST_STEPS = f"{E2E}first-steps"
_FIRST_STEPS_IDS = ("[README.md]", "[docs/tour.md]")
# These groups take minutes. They begin first, so that no worker is still busy with one when the others have finished.
LONGEST = (
    DOCUMENTS,
    f"{E2E}test_labs.py-kubeadm",
    f"{SHARED_CLUSTER}-kubeadm",
    COURSE_CLUSTER,
    f"{SHARED_CLUSTER}-systemd",
    f"{COURSE}test_upgrade_ha.py",
    f"{E2E}test_upstream.py",
    f"{E2E}test_explore.py",
    f"{E2E}test_ha.py",
    f"{E2E}test_pytest_plugin.py",
    f"{E2E}test_rootless.py",
    FIRST_STEPS,
    f"{COURSE}test_upgrade.py",
    f"{E2E}test_ui.py",
    f"{E2E}test_images.py",
    INSTALLATION,
)


@functools.cache
def _has_its_own_cluster(path: str) -> bool:
    text = (ROOT / path).read_text()
    return 'scope="module"' in text and ("new_cluster" in text or "cluster: Cluster" not in text)


def group(nodeid: str) -> str:
    """Return the name of a test's group. The tests of a group run on one worker, one after the other.

    A group is a file, or all tests that use the same shared cluster. Each simulation is a group of its own, because
    simulations share nothing and take long. So is each row of the matrix of interruptions.
    """
    path = nodeid.partition("::")[0]
    if path.startswith("tests/simulation/") or nodeid.startswith(MATRIX):
        return nodeid
    if path == DOCUMENTS and nodeid.endswith(_FIRST_STEPS_IDS):
        return FIRST_STEPS
    style = STYLE.search(nodeid)
    if style is None or not path.startswith(E2E):
        return path
    if _has_its_own_cluster(path):
        return f"{path}-{style[1]}"
    if path.startswith(COURSE) and style[1] == "kubeadm":
        return COURSE_CLUSTER
    return f"{SHARED_CLUSTER}-{style[1]}"


def next_group(waiting: list[str], may_start_clusters: bool) -> str | None:
    """Return the group that a worker takes next, or None if no waiting group is for it."""
    if may_start_clusters:
        candidates = [name for name in LONGEST if name in waiting] + waiting
    else:
        candidates = [name for name in waiting if not name.startswith(E2E)]
    return candidates[0] if candidates else None


class Scheduler(LoadScopeScheduling):
    """Hands out whole groups, as `next_group` chooses them."""

    def _split_scope(self, nodeid: str) -> str:
        return group(nodeid)

    def _assign_work_unit(self, node: WorkerController) -> None:
        may_start_clusters = node is not self._spared_worker()
        chosen = next_group(self._offered_to(node), may_start_clusters)
        if chosen is None:
            node.shutdown()
            return
        self.workqueue.move_to_end(chosen, last=False)  # The base class takes the first group.
        super()._assign_work_unit(node)

    def _offered_to(self, node: WorkerController) -> list[str]:
        """Return the waiting groups, without those that are kept for the worker that reaches the network."""
        connected = [one for one in self.nodes if one.gateway.id == CONNECTED_WORKER]
        is_kept = bool(connected) and node not in connected
        return [name for name in self.workqueue if not (is_kept and name == INSTALLATION)]

    def _spared_worker(self) -> WorkerController | None:
        """Return the worker that starts no clusters. There is one only while all the others are there to do that."""
        if not len(self.nodes) == self.numnodes > 1:
            return None
        return max(self.nodes, key=lambda node: node.gateway.id)
