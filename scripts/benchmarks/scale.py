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
from benchmarks.apiserver import Row
from harness import apiserver
from kubette import Cluster
from kubette.api import hollow_nodes
from kubette.apimachinery.objects import Object
from kubette.client import kubeconfig
from kubette.cluster.progress import Progress
from kubette.cluster.provision import hollow_nodes as hollow_phase
from kubette.component_base.configuration import config_file
from kubette.component_base.installation import shipped_files
from kubette.tools.scale_test import load, steps

DEFAULT_CLUSTER_RATIO_MAX = 1.3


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
    return [(Row(level["title"], "s", most=level["limit"]), level["seconds"] or 0) for level in report["levels"]]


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
            # The service levels are targets only with priority and fairness.
            *((Row(row.title, row.unit), seconds) for row, seconds in _service_levels(report)),
            (Row("control plane: processor time", "s"), sum(map(control_planes.cpu_s, parts))),
            (
                Row("control plane: memory (PSS)", "MB"),
                sum(part.memory_full_info().pss for part in parts) / 2**20,
            ),
            (Row("hollow nodes: memory (PSS)", "MB"), hollow.memory_full_info().pss / 2**20),
        ]


def _measure_default_cluster(nodes: int, test: Object, bypassed_s: float) -> bool:
    print("\nThe same test in a default cluster, beside our bare control plane\n", flush=True)
    with (
        tempfile.TemporaryDirectory(prefix="kubette-bench-") as home,
        Cluster.create(hollow_nodes=nodes, home=home) as cluster,
    ):
        report = uvloop.run(_run(cluster.kubeconfig, test))
    filled_s = _filled_s(report)
    figures = [
        (_filled_row(test), filled_s),
        (Row("the same with priority and fairness bypassed", "s"), bypassed_s),
        (Row("default cluster ÷ bypassed", "times", most=DEFAULT_CLUSTER_RATIO_MAX), filled_s / bypassed_s),
        *_service_levels(report),
    ]
    lines = [(row.title, table.shown(value, row.unit), row.verdict(value, None)) for row, value in figures]
    table.show([("", "default cluster", "target"), *lines])
    return not any("MISSED" in line[-1] for line in lines)


def measure(quick: bool) -> bool:
    """A quick run leaves out the default cluster, which takes longer to start than all the rest."""
    nodes = 20 if quick else 1000
    file = "smoke.yaml" if quick else "density.yaml"
    test = steps.read(config_file.read_document(shipped_files.MANIFESTS / "scale" / file))
    ours: dict[Row, float] = {}

    def figures_of(is_real: bool) -> list[tuple[Row, float]]:
        figures = uvloop.run(_figures(is_real, nodes, test))
        if not is_real:
            ours.update(figures)
        return figures

    is_met = control_planes.compare(f"A bare control plane under {file}, one run", figures_of)
    if quick:
        return is_met
    return _measure_default_cluster(nodes, test, ours[_filled_row(test)]) and is_met
