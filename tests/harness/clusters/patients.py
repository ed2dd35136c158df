"""Sets up a cluster for the breakages of scripts/judging/breakages.yaml, breaks it, and types the doctor's commands."""

import subprocess
from pathlib import Path

from harness.clusters import doctor_visits, unusual_cluster
from harness.clusters.cluster import KUBETTE, UP_TIMEOUT_S, Cluster
from judging import breakages
from judging.breakages import UNITS, Breakage

COMPUTER = "your computer"


def disks(cluster: Cluster) -> Path:
    return cluster.home / cluster.name / "machines"


def set_up(cluster: Cluster, style: str) -> None:
    if style == "systemd":
        cluster.up("--style=systemd", "--workers=0")
        cluster.typed("controlplane", "install -D /var/lib/kubernetes/admin.kubeconfig /root/judge/admin.conf")
    else:
        unusual_cluster.set_up(cluster, breakages.PATCHES)
        breakages.share_files(disks(cluster) / "controlplane", map(disks(cluster).joinpath, unusual_cluster.NODES))
        witness = "new_pod witness; kubectl wait pod/witness-$node --for=condition=Ready --timeout=100s"
        for machine, node in unusual_cluster.NODES.items():
            cluster.typed(machine, breakages.with_helpers(witness, "", node))
    doctor_visits.wait_healthy(cluster)


def machine_of(breakage: Breakage) -> str:
    return breakage.machine or ("node01" if breakage.target in UNITS else "controlplane")


def apply(cluster: Cluster, breakage: Breakage) -> None:
    machine = machine_of(breakage)
    if breakage.target == "host":
        type_on(cluster, COMPUTER, f"cluster={cluster.name}; {breakage.script}")
    else:
        script = breakages.with_helpers(breakage.applying, breakage.target, unusual_cluster.NODES[machine])
        cluster.typed(machine, script, UP_TIMEOUT_S)


def type_on(cluster: Cluster, machine: str, line: str) -> None:
    print(f"{machine}# {line}")
    if machine == COMPUTER:
        environment = {**cluster.environment, "PATH": f"{Path(KUBETTE).parent}:{cluster.environment['PATH']}"}
        subprocess.run(["bash", "-c", line], env=environment, timeout=UP_TIMEOUT_S, check=True)
    else:
        cluster.typed(machine, line, UP_TIMEOUT_S)
