"""`scripts/judge-breakages`, with a breakage of a unit, one of a manifest, and a failure with its recovery."""

import subprocess
import sys
from pathlib import Path

import pytest

from harness.session import isolation

SCRIPT = Path(__file__).parents[3] / "scripts/judge-breakages"

pytestmark = [
    pytest.mark.long,
    pytest.mark.root,
    pytest.mark.needs(
        "current-etcd", "kubelet", "ctr", "runc", "iptables-restore", "/usr/lib/cni/ptp", "curl", "openssl"
    ),
]


def test_both_clusters_show_the_same_symptoms() -> None:
    command = [sys.executable, SCRIPT, "kubelet-certificate-expired", "scheduler-kubeconfig-path"]
    done = subprocess.run(command, capture_output=True, text=True, timeout=1200, check=False)
    assert done.stdout == "2 of 2 breakages show the same symptoms. The doctor names the cause of 2.\n", done.stderr


@pytest.mark.online  # The first run installs packages.
@pytest.mark.needs("kubeadm", "debootstrap", "ssh", "micromamba")
@pytest.mark.timeout(1800)
def test_a_reboot_goes_as_on_real_servers() -> None:
    command = [*isolation.outside(), sys.executable, SCRIPT, "recovery-worker-rebooted"]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    assert done.stdout == "1 of 1 failures go as on real servers, and 0 differ only for known reasons.\n", done.stderr
