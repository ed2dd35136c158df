"""Runs the tests' own CSI driver, DRA driver and device plugin on a node."""

import contextlib
import json
import subprocess
import sys
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import kubette
from harness.clusters.cluster import Cluster
from kubette.apimachinery.objects import Object

CSI_DRIVER = "small.csi.example.com"
Ask = Callable[[str], Any]


def _source(name: str) -> str:
    return Path(__file__).with_name(name).read_text()


def csi_driver_pod(node: str) -> Object:
    """It runs the tests' own Python, which has gRPC and which every machine sees."""
    python = {sys.prefix, sys.base_prefix, str(Path(kubette.__path__[0]).parent)} - {"/usr"}
    paths = {"kubelet": "/var/lib/kubelet", "volumes": "/volumes"}
    paths |= {f"python-{number}": path for number, path in enumerate(sorted(python))}
    mounts = [{"name": name, "mountPath": path} for name, path in paths.items()]
    mounts[0]["mountPropagation"] = "Bidirectional"
    paths["volumes"] = "/var/lib/small-csi"
    container = {
        "name": "driver",
        "image": "python",
        "command": [sys.executable, "-c", _source("csi_driver.py"), CSI_DRIVER],
        "securityContext": {"privileged": True},
        "volumeMounts": mounts,
    }
    volumes = [{"name": name, "hostPath": {"path": path, "type": "DirectoryOrCreate"}} for name, path in paths.items()]
    spec = {"nodeName": node, "terminationGracePeriodSeconds": 0, "containers": [container], "volumes": volumes}
    return {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "driver"}, "spec": spec}


@contextlib.contextmanager
def device_drivers(cluster: Cluster, node: str) -> Iterator[Ask]:
    """Run `device_driver.py` on the node, and yield a function that sends it a command."""
    command = cluster.command("ssh", node, "--", sys.executable, "-c", _source("device_driver.py"))
    with subprocess.Popen(
        command, env=cluster.environment, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True
    ) as process:

        def ask(line: str) -> Any:
            assert process.stdin is not None
            assert process.stdout is not None
            print(line, file=process.stdin, flush=True)
            return json.loads(process.stdout.readline())

        yield ask
