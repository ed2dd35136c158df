"""Clients that are not kubectl phrase their calls differently."""

import json
import subprocess
import sys
from pathlib import Path
from typing import Any

import pytest

from harness.clusters.cluster import Cluster
from harness.processes.kubectl import Kubectl
from harness.session import judges

pytestmark = pytest.mark.style("kubeadm")

OF_ALL = {"logs": "started", "event": ["ADDED", "web"]}
WANTED: dict[str, dict[str, Any]] = {
    "kubernetes": {
        "both": "out\nerr\n",
        "errors alone": "err\n",
        "still open": False,
        "counted": "3000000",
        "exit code": 3,
        "page": "HTTP/1.1 200 OK",
    },
    "kubernetes_asyncio": {"both": "out\nerr\n"},
    "kr8s": {"out": "out\n", "errors": "err\n"},
    "lightkube": {"out": "in\n", "errors": "err\n", "exit code": 3},
}


@pytest.fixture
def pod(kubectl: Kubectl) -> list[str]:
    """Start a pod, and return its namespace and name."""
    kubectl("run", "web", "--image=nginx", "--", "sh", "-c", "echo started; exec nginx -g 'daemon off;'")
    kubectl.wait("condition=Ready", "pod/web")
    return [kubectl.namespace, "web"]


def _report(cluster: Cluster, command: list[str], **how: Any) -> Any:
    done = subprocess.run(
        command, env=cluster.environment, capture_output=True, text=True, timeout=120, check=False, **how
    )
    assert done.returncode == 0, done.stdout + done.stderr
    return json.loads(done.stdout)


@pytest.mark.parametrize("library", WANTED)
def test_exec_logs_and_watch_work(cluster: Cluster, pod: list[str], library: str) -> None:
    script = str(Path(__file__).with_name("clients.py"))
    assert _report(cluster, [sys.executable, "-W", "ignore", script, library, *pod]) == OF_ALL | WANTED[library]


@pytest.mark.skipif(
    not (judges.NODE_PACKAGES / "node_modules").exists(),
    reason="not on this machine: @kubernetes/client-node (that takes npm)",
)
def test_exec_logs_and_watch_work_in_javascript(cluster: Cluster, pod: list[str]) -> None:
    script = Path(__file__).with_name("clients.mjs").read_text()
    report = _report(cluster, ["node", "--input-type=module", "-", *pod], input=script, cwd=judges.NODE_PACKAGES)
    assert report == OF_ALL | {"out": "resized\r\n", "status": "Success"}
