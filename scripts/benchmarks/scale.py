"""The built-in density test on 1,000 hollow nodes, once on each control plane.

The hollow nodes are ours on both, and share the cores with it.
"""

import time

import psutil
import uvloop

from benchmarks import control_planes
from benchmarks.apiserver import Row
from harness import apiserver
from kubette.api import hollow_nodes
from kubette.client import kubeconfig
from kubette.cluster.progress import Progress
from kubette.cluster.provision import hollow_nodes as hollow_phase
from kubette.component_base import config_file, shipped_files
from kubette.tools.scale_test import load, steps


async def _figures(is_real: bool, nodes: int, file: str) -> list[tuple[Row, float]]:
    test = steps.read(config_file.read_document(shipped_files.MANIFESTS / "scale" / file))
    with control_planes.running(is_real) as plane:
        plane.start("kube-scheduler", "--secure-port=0")
        plane.start(
            "kube-controller-manager", "--secure-port=0", "--allocate-node-cidrs=true", "--cluster-cidr=10.244.0.0/14"
        )
        parts, began = psutil.Process().children(), time.monotonic()
        hollow = plane.start_client(
            "hollow-nodes", [*apiserver.ours_of_its_release("kubelet.hollow"), f"--nodes={nodes}"]
        )
        if missing := await hollow_phase.settle(plane.server.kubeconfig, hollow_nodes.plan(None, nodes)):
            raise SystemExit(f"{len(missing)} nodes did not become Ready")
        figures = [(Row(f"{nodes:,} nodes Ready", "s"), time.monotonic() - began)]
        report = await load.run(kubeconfig.from_file(str(plane.server.kubeconfig)), test, Progress(), keep=True)
        if error := report["steps"][-1]["error"]:
            raise SystemExit(error)
        first, second = report["steps"][:2]
        created = next((sample["at"] for sample in report["pods"] if sample["created"] >= first["ready"]), second["at"])
        return [
            *figures,
            (Row(f"Deployment to {first['ready']:,} replicas, all pods created", "s", most=5), created - first["at"]),
            (Row(f"from none to {second['ready']:,} pods Ready", "s"), first["seconds"] + second["seconds"]),
            *((Row(level["title"], "s", most=level["limit"]), level["seconds"] or 0) for level in report["levels"]),
            (Row("control plane: processor time", "s"), sum(map(control_planes.cpu_s, parts))),
            (
                Row("control plane: memory (PSS)", "MB", ratio=1),
                sum(part.memory_full_info().pss for part in parts) / 2**20,
            ),
            (Row("hollow nodes: memory (PSS)", "MB"), hollow.memory_full_info().pss / 2**20),
        ]


def measure(quick: bool) -> bool:
    nodes, file = (20, "smoke.yaml") if quick else (1000, "density.yaml")
    return control_planes.compare(
        f"A control plane under {file}, one run", lambda is_real: uvloop.run(_figures(is_real, nodes, file))
    )
