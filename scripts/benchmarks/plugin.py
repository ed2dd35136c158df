"""How long a test waits for `kubette_cluster()`: after a test that used the cluster, for the first ever, for one that
boots a prepared state, and for one that has booted during the test before.
"""

import os
import subprocess
import sys
import tempfile
from pathlib import Path

from benchmarks import checkouts
from benchmarks.table import Row

TEST_S = 10.0
CLEAN = Row("a rollback after a test with a CRD, 20 objects and 3 pods", "s")
NAMESPACE = Row("a rollback after a test with a Deployment of 3 pods in a new namespace", "s")
FIRST = Row("the first cluster with given settings", "s")
PREPARED = Row("a prepared state to boot", "s")
AHEAD = Row(f"one that booted ahead, during a test of {TEST_S:.0f} s", "s")
TESTS = """
import pathlib, time, pytest

@pytest.mark.parametrize("number", range({count}))
def test_wait(kubette_cluster, number):
    began = time.monotonic()
    kubette_cluster()
    with open("waits", "a") as waits:
        print(time.monotonic() - began, file=waits)
    time.sleep({test_s})
"""
# The time runs from the last line of one test until the next one has its cluster, so it includes the teardown.
WORKING_TESTS = """
import time, pytest

ended = []

@pytest.mark.parametrize("number", range({count}))
def test_work(kubette_cluster, number):
    cluster = kubette_cluster()
    if ended:
        with open("waits", "a") as waits:
            print(time.monotonic() - ended[-1], file=waits)
    cluster.apply("{manifest}")
    with cluster.watch("deployments", "web") as events:
        events.until(lambda event: event.status.get("readyReplicas") == 3)
    ended.append(time.monotonic())
"""
DEFINITION = """
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: widgets.shop.example}
spec:
  group: shop.example
  scope: Namespaced
  names: {plural: widgets, kind: Widget}
  versions: [{name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object}}}]
"""
# The containers ignore SIGTERM, as many do.
DEPLOYMENT = """
apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
spec:
  replicas: 3
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec: {containers: [{name: web, image: busybox, command: [sleep, "3600"]}]}
"""
IN_NAMESPACE = "{apiVersion: v1, kind: Namespace, metadata: {name: shop}}\n---" + DEPLOYMENT.replace(
    "metadata: {name: web}", "metadata: {name: web, namespace: shop}"
)
OBJECTS = [
    f"{{apiVersion: {version}, kind: {kind}, metadata: {{name: object-{number}}}}}"
    for version, kind in (("shop.example/v1", "Widget"), ("v1", "ConfigMap"))
    for number in range(10)
]


def waits(programs: Path, folder: Path, tests: str, **settings: bool) -> list[float]:
    lines = [f"kubette_{name} = {value}" for name, value in settings.items()]
    (folder / "pytest.ini").write_text("\n".join(["[pytest]", *lines]))
    (folder / "objects.yaml").write_text("\n---\n".join([DEFINITION, DEPLOYMENT, *OBJECTS]))
    (folder / "namespace.yaml").write_text(IN_NAMESPACE)
    (folder / "test_wait.py").write_text(tests)
    (folder / "waits").write_text("")
    environment = {**os.environ, "KUBETTE_HOME": str(folder / "home"), "KUBETTE_OFFLINE": "true"}
    done = subprocess.run(
        [programs / "python", "-B", "-m", "pytest", "-q"],
        cwd=folder,
        env=environment,
        capture_output=True,
        text=True,
        check=False,
    )
    if done.returncode:
        sys.exit(f"pytest failed:\n{done.stdout}{done.stderr}")
    return [float(line) for line in (folder / "waits").read_text().split()]


def measure(quick: bool, other: Path | None) -> None:
    count = 1 if quick else 5
    in_a_row = 5 if quick else 50
    print(f"1 control plane, no worker, {os.cpu_count()} cores", flush=True)
    print(f"The first two rows are medians of {in_a_row}, and the last two are medians of {count}.\n", flush=True)
    sides = []
    for programs in checkouts.programs(other, "--dev"):
        with tempfile.TemporaryDirectory(prefix="kubette-bench-") as name:
            folder = Path(name)
            empty = TESTS.format(count=1 + count, test_s=0.0)
            first, *booted = waits(programs, folder, empty, boot_ahead=False, rollback=False)
            slow = TESTS.format(count=1 + count, test_s=TEST_S)
            _, *ahead = waits(programs, folder, slow, boot_ahead=True, rollback=False)
            rollbacks = {}
            for row, manifest in ((CLEAN, "objects.yaml"), (NAMESPACE, "namespace.yaml")):
                tests = WORKING_TESTS.format(count=1 + in_a_row, manifest=manifest)
                rollbacks[row] = waits(programs, folder, tests, boot_ahead=False)
        sides.append({**rollbacks, FIRST: [first], PREPARED: booted, AHEAD: ahead})
    checkouts.show(sides)
