"""The built-in density test on 1,000 hollow nodes: once on each bare control plane, and once in a default cluster.

The bare control planes have no audit log, and their clients are exempt from RBAC and from priority and fairness. The
default cluster has all three, and two real workers. The hollow nodes are always ours, and share the cores.
"""

import tempfile
import time
from pathlib import Path

import psutil
import uvloop

from benchmarks import control_planes, table
from benchmarks.table import Row
from harness.kube_api import apiserver
from kubette import Cluster
from kubette.api import hollow_nodes
from kubette.apimachinery.objects import Object
from kubette.client import kubeconfig
from kubette.cluster.progress import Progress
from kubette.cluster.provision import hollow_nodes as hollow_phase
from kubette.component_base.configuration import config_file
from kubette.component_base.installation import shipped_files
from kubette.tools.scale_test import load, steps


async def _run(path: Path, test: Object) -> Object:
    report = await load.run(kubeconfig.from_file(str(path)), test, Progress(), keep=True)
    if error := report["steps"][-1]["error"]:
        raise SystemExit(error)
    return report


def _filled_row(test: Object) -> Row:
    return Row(f"from none to {test['steps'][1]['pods']:,} pods Ready", "s")


def _filled_s(report: Object) -> float:
    return float(sum(step["seconds"] for step in report["steps"][:2]))


def _service_levels(report: Object) -> list[tuple[Row, float]]:
    return [(Row(level["title"], "s"), level["seconds"] or 0) for level in report["levels"]]


async def _figures(is_real: bool, nodes: int, test: Object) -> list[tuple[Row, float]]:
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
        report = await _run(plane.server.kubeconfig, test)
        first, second = report["steps"][:2]
        created = next((sample["at"] for sample in report["pods"] if sample["created"] >= first["ready"]), second["at"])
        return [
            *figures,
            (Row(f"Deployment to {first['ready']:,} replicas, all pods created", "s"), created - first["at"]),
            (_filled_row(test), _filled_s(report)),
            *_service_levels(report),
            (Row("control plane: CPU time", "s"), sum(map(control_planes.cpu_s, parts))),
            (
                Row("control plane: memory (PSS)", "MB"),
                sum(part.memory_full_info().pss for part in parts) / 2**20,
            ),
            (Row("hollow nodes: memory (PSS)", "MB"), hollow.memory_full_info().pss / 2**20),
        ]


def _measure_default_cluster(nodes: int, test: Object) -> None:
    print("\nThe same test in a default cluster\n", flush=True)
    with (
        tempfile.TemporaryDirectory(prefix="kubette-bench-") as home,
        Cluster.create(hollow_nodes=nodes, home=home) as cluster,
    ):
        report = uvloop.run(_run(cluster.kubeconfig, test))
    figures = {_filled_row(test): _filled_s(report), **dict(_service_levels(report))}
    table.show_sides({"default cluster": figures})


def measure(quick: bool) -> None:
    """A quick run leaves out the default cluster, which takes longer to start than all the rest."""
    nodes = 20 if quick else 1000
    file = "smoke.yaml" if quick else "density.yaml"
    test = steps.read(config_file.read_document(shipped_files.MANIFESTS / "scale" / file))
    title = f"A bare control plane under {file}, one run"
    control_planes.compare(title, lambda is_real: uvloop.run(_figures(is_real, nodes, test)))
    if not quick:
        _measure_default_cluster(nodes, test)
