"""`kubette audit cis` passes on a new cluster, and fails where it is made wrong.

Clusters of its own: those that others use are not new.
"""

import json
from collections.abc import Callable, Iterator

import pytest

from harness.clusters import control_plane
from harness.clusters.cluster import Cluster
from harness.processes.eventually import eventually
from harness.session.course_rows import STYLES

KEY = {"kubeadm": "/etc/kubernetes/pki/ca.key", "systemd": "/var/lib/kubernetes/ca.key"}


@pytest.fixture
def fresh(setup: str, new_cluster: Callable[..., Cluster]) -> Iterator[Cluster]:
    made = new_cluster(f"cis-{setup}")
    made.up(f"--style={setup}", "--workers=0")
    yield made
    made.remove()


def failures(cluster: Cluster) -> dict[str, str]:
    """Number → remedy, as soon as every component runs."""
    told = eventually(
        lambda: json.loads(cluster.run("audit", "cis", "-o", "json").stdout), lambda told: not told["unexamined"], 60
    )
    return {check["number"]: check["shortfalls"][0]["remedy"] for check in told["checks"] if check["status"] == "FAIL"}


@pytest.mark.parametrize("setup", STYLES)
def test_a_new_cluster_passes_and_a_wrong_mode_flag_or_role_fails_with_its_remedy(fresh: Cluster, setup: str) -> None:
    assert failures(fresh) == {}
    assert "[PASS] 1.1.21 Keys: mode 600 at most\n" in fresh("audit", "cis")

    fresh.typed("controlplane", f"chmod 644 {KEY[setup]}")
    fresh.kubectl(
        "create", "clusterrolebinding", "open", "--clusterrole=cluster-admin", "--group=system:unauthenticated"
    )
    control_plane.edit(fresh, setup, "kube-scheduler", "s/--bind-address=127.0.0.1/--bind-address=0.0.0.0/")
    found = failures(fresh)
    assert set(found) == {"1.1.21", "1.4.2", "5.1.1"}
    assert found["1.4.2"].startswith(
        f"set --bind-address=127.0.0.1 in {control_plane.file_of(setup, 'kube-scheduler')}"
    )
    assert found["5.1.1"].endswith("kubectl edit clusterrolebinding open")
    assert fresh.run("audit", "cis", "1.1").returncode == 1

    fresh.typed("controlplane", found["1.1.21"])
    assert fresh.run("audit", "cis", "1.1").returncode == 0
