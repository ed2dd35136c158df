"""The doctor works for an ordinary user, even when the disk has no room for its record."""

import shutil
import subprocess
import tempfile
from collections.abc import Iterator
from pathlib import Path

import pytest

from harness.clusters import doctor_visits
from harness.clusters.cluster import Cluster
from harness.processes import users

pytestmark = pytest.mark.root


@pytest.fixture(scope="module")
def patient(new_cluster) -> Iterator[Cluster]:
    with tempfile.TemporaryDirectory() as disk:
        cluster = new_cluster("mine", Path(disk), as_user=users.as_nobody())
        subprocess.run(["mount", "-t", "tmpfs", "-o", "size=1g,mode=755", "small", disk], check=True)
        try:
            shutil.chown(disk, "nobody")
            cluster.up("--workers=0")
            yield cluster
        finally:
            cluster.remove()
            subprocess.run(["umount", disk], check=True)


def test_the_evidence_is_read_without_root(patient: Cluster) -> None:
    patient.kubectl("delete", "clusterrolebinding", "kubeadm:get-nodes")
    patient.typed("controlplane", "echo '192.0.2.1 registry' >>/etc/hosts")
    said = patient.run("doctor").stdout
    assert "+ 192.0.2.1 registry" in said
    assert "clusterrolebinding/kubeadm:get-nodes: removed" in said
    doctor_visits.wait_healthy(patient)


@pytest.mark.logs("[Nn]o space left|disk is full")
def test_a_full_disk_is_the_only_finding(patient: Cluster) -> None:
    filler = patient.directory / "filler"
    subprocess.run(["dd", "if=/dev/zero", f"of={filler}", "bs=1M"], capture_output=True, check=False)
    done = patient.run("doctor")
    filler.unlink()
    assert (done.returncode, done.stderr) == (1, "")
    assert "1 error, 0 warnings" in done.stdout
    assert "[host-disk-unwritable]" in done.stdout
