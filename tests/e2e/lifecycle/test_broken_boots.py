"""A cluster is stopped and started while it is broken. It stays on, the cause is named, and it can be repaired.

The cases are those of scripts/judging/breakages.yaml that are compared with upstream.
"""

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
WORKERS = 6

# Breakages of different workers share a boot, which halves the cost of the whole list.
OF_NODES = [each for each in BREAKAGES if each.target in UNITS]
ROUNDS = [OF_NODES[first : first + WORKERS] for first in range(0, len(OF_NODES), WORKERS)]
ROUNDS += [[each] for each in BREAKAGES if each not in OF_NODES]


def test_a_sample_breakage_is_named_after_a_boot_and_repaired(scratch_cluster: Callable[[str], Cluster]) -> None:
    boot_broken(scratch_cluster("broken"), [random.Random(rotation.seed()).choice(BREAKAGES)])


@pytest.mark.long
@pytest.mark.parametrize("chosen", ROUNDS, ids=lambda chosen: chosen[0].name + "-and-more" * (len(chosen) > 1))
def test_every_breakage_is_named_after_a_boot_and_repaired(
    scratch_cluster: Callable[[str], Cluster], chosen: list[Breakage]
) -> None:
    boot_broken(scratch_cluster("broken"), chosen)


def boot_broken(cluster: Cluster, chosen: list[Breakage]) -> None:
    workers = [f"node{number + 1:02}" for number, each in enumerate(chosen) if each.target in UNITS]
    broken = dict(zip(workers or ["controlplane"], chosen, strict=True))
    cluster.boot_prepared(workers=len(workers), kubeadm_patches=breakages.PATCHES)
    disks = cluster.home / cluster.name / "machines"
    breakages.share_files(disks / "controlplane", [disks / machine for machine in broken])
    for machine, breakage in broken.items():
        cluster.typed(machine, breakages.with_helpers(breakage.applying, breakage.target, machine))
    cluster("down")
    cluster.kubeconfig.unlink()

    started = cluster.run("up", timeout_s=UP_TIMEOUT_S)

    print(started.stderr)
    assert {each["state"] for each in cluster.status()["machines"]} == {"running"}
    assert f"kubette-{cluster.name}" in cluster.kubectl("config", "current-context")
    if started.returncode:
        assert started.returncode == 1
        assert any(breakage.lasts for breakage in chosen)
        _, _, diagnosis = started.stderr.partition("stays on so that you can repair it")
        assert not unnamed(broken, [part for part in diagnosis.split("\n\n") if part.startswith(("✗", "!"))])
    else:  # The nodes are Ready, so it takes the doctor to see what is wrong.
        doctor_visits.wait_for(cluster, lambda findings: not unnamed(broken, list(map(str, findings))))

    for machine, breakage in broken.items():
        cluster.typed(machine, breakages.with_helpers(repair(breakage), breakage.target, machine))
    doctor_visits.wait_healthy(cluster)


def unnamed(broken: dict[str, Breakage], findings: list[str]) -> list[str]:
    """Return the breakages whose cause is in no finding about their machine."""
    missing = []
    for machine, breakage in broken.items():
        own = [text for text in findings if machine in text or not any(other in text for other in broken)]
        if breakage.lasts and not re.search(breakage.cause, "\n".join(own)):
            missing.append(breakage.name)
    return missing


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
