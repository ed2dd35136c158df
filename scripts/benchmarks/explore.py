"""How many trials the explorer runs in a minute, with its default settings, on a correct database operator.

The searches of public operators in docs/explore.md have no script, and the operators are not part of the project.
Their source is unchanged, but they share the versions of their libraries.

- A search from a sample takes the one in the operator's config/samples, and gives the operator an administrator's
  rights.
- Percona's operator runs in a pod, with its beta APIs moved to v1, and one scenario uses an imitation of cert-manager.
  Its Secrets claim that the database's users are set up, because a hollow pod accepts no connection. The bugs are
  K8SPXC-716, 725 and 763 with a stale cache, 896 and 897 with a crash, and 918 with a hidden step.
"""

import json
import os
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

from benchmarks import checkouts
from benchmarks.table import Row

PLANTED = Path(__file__).parents[2] / "tests/e2e/explorer/planted_operators"
BUDGET_S = 300
RATE = Row("trials, with the undisturbed runs and the boots counted in", "/min")
TRIAL = Row("one trial", "s")
TEST = """
import sys, pytest

@pytest.fixture(scope="module")
def cluster(kubette_cluster):
    cluster = kubette_cluster(hollow_nodes=3)
    cluster.apply("crd.yaml")
    cluster.spawn(sys.executable, "replicated.py", name="operator")
    return cluster

def test_scale(cluster):
    for size, backup in {steps}:
        spec = dict(size=size, backup=backup)
        cluster.apply(dict(apiVersion="shop.example/v1", kind="Database", metadata=dict(name="shop"), spec=spec))
        cluster.wait("database", "shop", lambda database: database["status"] == spec, timeout=180)
"""


def explored(programs: Path, quick: bool) -> dict[Row, list[float]]:
    with tempfile.TemporaryDirectory(prefix="kubette-bench-") as name:
        folder = Path(name)
        shutil.copytree(PLANTED, folder, dirs_exist_ok=True)
        (folder / "pytest.ini").touch()
        steps = [(1, False)] if quick else [(3, True), (5, False), (3, True)]
        (folder / "test_scale.py").write_text(TEST.format(steps=steps))
        flags = ["--kubette-budget=1s", "--kubette-runs=2"] if quick else [f"--kubette-budget={BUDGET_S}s"]
        done = subprocess.run(
            [programs / "python", "-B", "-m", "pytest", "-q", "test_scale.py", "--kubette-explore", *flags],
            cwd=folder,
            env={**os.environ, "KUBETTE_HOME": str(folder / "home"), "KUBETTE_OFFLINE": "true"},
            capture_output=True,
            text=True,
            check=False,
        )
        if done.returncode:
            sys.exit(f"pytest failed:\n{done.stdout}{done.stderr}")
        (path,) = folder.glob("explore-report/*/report.json")
        report = json.loads(path.read_text())
    trials = report["trials"]
    return {RATE: [60 * len(trials) / report["seconds"]], TRIAL: [trial["seconds"] for trial in trials]}


def measure(quick: bool, other: Path | None) -> None:
    print(f"1 control plane, 3 hollow nodes, {os.cpu_count()} cores. The time of one trial is a median.\n", flush=True)
    checkouts.show([explored(programs, quick) for programs in checkouts.programs(other, "--dev")])
