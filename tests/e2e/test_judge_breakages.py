"""`scripts/judge-breakages`, with one breakage of a unit and one of a manifest."""

import subprocess
import sys
from pathlib import Path

import pytest

SCRIPT = Path(__file__).parents[2] / "scripts/judge-breakages"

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
