"""Clients that are not kubectl phrase their calls differently."""

import json
import subprocess
import sys
from pathlib import Path
from typing import Any

import pytest

from harness.clusters.cluster import Cluster
from harness.processes.kubectl import Kubectl

WANTED: dict[str, dict[str, Any]] = {
    "official": {
        "both": "out\nerr\n",
        "errors alone": "err\n",
        "counted": "3000000",
        "exit code": 3,
        "page": "HTTP/1.1 200 OK",
    },
    "asynchronous": {"both": "out\nerr\n"},
    "kr8s": {"out": "out\n", "errors": "err\n", "logs": True},
}


@pytest.mark.style("kubeadm")
def test_exec_and_port_forward_of_the_libraries(cluster: Cluster, kubectl: Kubectl) -> None:
    kubectl("run", "web", "--image=nginx")
    kubectl("wait", "--for=condition=Ready", "pod/web", "--timeout=60s", timeout_s=70)
    script = str(Path(__file__).with_name("clients.py"))
    for name, wanted in WANTED.items():
        command = [sys.executable, "-W", "ignore", script, name, kubectl.namespace, "web"]
        done = subprocess.run(
            command, env=cluster.environment, capture_output=True, text=True, timeout=120, check=False
        )
        assert done.returncode == 0, f"{name}\n{done.stdout}{done.stderr}"
        assert json.loads(done.stdout) == wanted, name
