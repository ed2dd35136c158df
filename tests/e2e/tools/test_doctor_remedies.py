"""Causes each condition for which the doctor prints commands, types them as printed, and sees the symptom go.

The cases come from scripts/judging/breakages.yaml. A remedy heals the cluster, so the next case can use it too.

No key, kubeconfig or manifest may be lost. The kubeadm cluster has its own virtual address, node names, networks and
domain.
"""

import random
import re
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from harness.clusters import doctor_visits, unusual_cluster
from harness.clusters.cluster import Cluster
from harness.clusters.patients import apply, disks, machine_of, set_up, type_on
from harness.processes.eventually import eventually
from harness.session import rotation
from judging import breakages
from judging.breakages import Breakage
from kubette.stdx import polling

pytestmark = [
    pytest.mark.root,
    pytest.mark.needs("openssl", "curl"),
    pytest.mark.timeout(900),
    pytest.mark.logs(
        # A kubelet has lost its kubeconfig, or its certificate has expired.
        "bootstrap-kubelet.conf: no such file",
        "client certificate in /etc/kubernetes/kubelet.conf is expired",
        # A client or a server has a certificate that is expired or from another CA, or a token has another key.
        "Unauthorized|unknown authority|certificate has expired",
        "running with swap on",
        "etcd on .*cannot access data directory",
        "database space exceeded",
    ),
]

CURED = sorted(breakages.with_cures(), key=lambda each: each.style)
PRINTED = re.compile(r"^[✗!] .*\[(\S+)\]\n    seen: .*\n    why: .*\n    do: +(.*)\n    on: +(.*)", re.MULTILINE)
PRECIOUS = ("etc/kubernetes/**/*", "var/lib/kubelet/pki/*.pem", "root/.kube/config", "root/aside-*/**/*")


class Ward:
    """Keeps the cluster that the previous case has healed."""

    def __init__(self, new_cluster: Callable[..., Cluster]) -> None:
        self._new_cluster = new_cluster
        self._cluster: Cluster | None = None
        self._healthy_style = ""

    def treat(self, breakage: Breakage) -> None:
        if self._cluster is None or self._healthy_style != breakage.style:
            self.close()
            self._cluster = self._new_cluster("patient")
            set_up(self._cluster, breakage.style)
        self._healthy_style = ""
        break_and_cure(self._cluster, breakage)
        self._healthy_style = breakage.style

    def close(self) -> None:
        if self._cluster:
            self._cluster.remove()
            self._cluster = None


@pytest.fixture(scope="module")
def ward(new_cluster: Callable[..., Cluster]) -> Iterator[Ward]:
    made = Ward(new_cluster)
    yield made
    made.close()


def printed_remedies(cluster: Cluster, condition: str = "") -> list[tuple[str, str]]:
    found = PRINTED.findall(cluster.run("doctor").stdout)
    return list(dict.fromkeys((machine, line) for name, line, machine in found if condition in ("", name)))


def precious_files(cluster: Cluster) -> dict[bytes, Path]:
    paths = [path for pattern in PRECIOUS for path in disks(cluster).glob(f"*/{pattern}")]
    return {path.read_bytes(): path for path in paths if not path.is_symlink() and path.is_file()}


def break_and_cure(cluster: Cluster, breakage: Breakage) -> None:
    condition, remedy = breakage.cure.split()
    machine = machine_of(breakage)

    def script(text: str) -> str:
        return breakages.with_helpers(text, breakage.target, unusual_cluster.NODES[machine])

    def symptom() -> str:
        done = cluster.run("ssh", machine, "--", "timeout", "30", "bash", "-c", script(breakage.works or breakage.ask))
        return f"exit code {done.returncode}: {done.stdout}{done.stderr}" if done.returncode else ""

    def has_remedy(findings: doctor_visits.Findings) -> bool:
        return any(each["id"] == condition and each.get("cure", {}).get("id") == remedy for each in findings)

    apply(cluster, breakage)
    doctor_visits.wait_for(cluster, has_remedy)
    eventually(symptom, what="the symptom appears")
    before = precious_files(cluster)

    for place, line in eventually(lambda: printed_remedies(cluster, condition)):
        type_on(cluster, place, line)

    eventually(symptom, lambda seen: not seen, timeout_s=120, what="the symptom goes")
    after = precious_files(cluster)
    assert [path for content, path in before.items() if content not in after] == []
    if remedy in ("sign-own-kubelet", "sign-worker-kubelet"):
        kubeconfig = cluster.typed(machine, "cat /etc/kubernetes/kubelet.conf")
        for field in ("client-certificate", "client-key"):
            assert f"{field}: /var/lib/kubelet/pki/kubelet-client-current.pem" in kubeconfig
    if breakage.undo:
        cluster.typed(machine, script(breakage.undo))
    doctor_visits.wait_healthy(cluster)


@pytest.mark.long
@pytest.mark.parametrize("breakage", CURED, ids=lambda each: each.name)
def test_every_remedy_cures_its_breakage(ward: Ward, breakage: Breakage) -> None:
    ward.treat(breakage)


def test_a_sample_remedy_cures_its_breakage(ward: Ward) -> None:
    ward.close()  # Some breakages work only once on a cluster.
    ward.treat(random.Random(rotation.seed()).choice(CURED))


@pytest.mark.long
def test_the_remedies_revive_a_cluster_that_was_neglected_for_a_year(ward: Ward, new_cluster) -> None:
    ward.close()
    cluster = new_cluster("neglected")
    cluster.up("--workers=1")
    cluster.typed("controlplane", "systemctl stop kubelet && ssh node01 systemctl stop kubelet")
    cluster("clock", "+400d")
    for _ in polling.Attempts(2 * doctor_visits.TIMEOUT_S, doctor_visits.PAUSE_S):
        for place, line in printed_remedies(cluster):
            type_on(cluster, place, line)
        if cluster.run("doctor").returncode == 0:
            break
    cluster("doctor")
    cluster.typed("controlplane", "kubectl run web --image=nginx && kubectl wait pod/web --for=condition=Ready")
    cluster.remove()
