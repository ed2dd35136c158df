"""A cluster is stopped and started while it is broken. It stays on, the cause is named, and it can be repaired."""

import random
import re
from collections.abc import Callable

import pytest

from harness.clusters import doctor_visits
from harness.clusters.cluster import Cluster
from harness.session import rotation
from judging import breakages
from judging.breakages import UNITS, Breakage

pytestmark = [pytest.mark.batch, pytest.mark.needs("openssl"), pytest.mark.timeout(900)]

BREAKAGES = breakages.load()
UP_TIMEOUT_S = 400.0  # On a busy computer, `up` takes the work of a crash loop for progress.


def test_a_sample_breakage_is_named_after_a_boot_and_repaired(scratch_cluster: Callable[[str], Cluster]) -> None:
    boot_broken(scratch_cluster("broken"), random.Random(rotation.seed()).choice(BREAKAGES))


@pytest.mark.long
@pytest.mark.parametrize("breakage", BREAKAGES, ids=lambda each: each.name)
def test_every_breakage_is_named_after_a_boot_and_repaired(
    scratch_cluster: Callable[[str], Cluster], breakage: Breakage
) -> None:
    boot_broken(scratch_cluster("broken"), breakage)


def boot_broken(cluster: Cluster, breakage: Breakage) -> None:
    machine = "node01" if breakage.target in UNITS else "controlplane"
    cluster.boot_prepared(workers=int(machine == "node01"), kubeadm_patches=breakages.PATCHES)
    disks = cluster.home / cluster.name / "machines"
    breakages.share_files(disks / "controlplane", [disks / machine])

    def type_there(script: str) -> None:
        cluster.typed(machine, breakages.with_helpers(script, breakage.target, machine))

    type_there(breakage.applying)
    cluster("down")
    cluster.kubeconfig.unlink()
    started = cluster.run("up", timeout_s=UP_TIMEOUT_S)
    print(started.stderr)

    assert {each["state"] for each in cluster.status()["machines"]} == {"running"}
    assert f"kubette-{cluster.name}" in cluster.kubectl("config", "current-context")
    if started.returncode:
        assert started.returncode == 1
        assert breakage.lasts
        assert "stays on so that you can repair it" in started.stderr
        assert re.search(breakage.cause, started.stderr)
    elif breakage.lasts:  # The nodes are Ready, so it takes the doctor to see what is wrong.
        doctor_visits.wait_for(cluster, lambda findings: re.search(breakage.cause, str(findings)))

    type_there(repair(breakage))
    doctor_visits.wait_healthy(cluster)


def repair(breakage: Breakage) -> str:
    if breakage.target in UNITS:
        restart = "systemctl daemon-reload; systemctl restart containerd kubelet"
        cleanup = "kubectl delete pod new-$node --ignore-not-found --wait=false"
        return f"undo_files; {restart}; {cleanup}\n{breakage.undo}"
    if breakage.target == "kube-proxy":
        return "proxy_config ''"
    # A new pod inherits no back-off. Those that depend on the API server have one too.
    targets = "etcd kube-apiserver kube-controller-manager kube-scheduler" if breakage.target in breakages.API else ""
    replace = "manifest=/root/judge/draft-$target.yaml; draft_manifest; install_manifest"
    return f"undo_files; for target in {targets or '$target'}; do {replace}; done"
