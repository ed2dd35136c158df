"""How long the example operator's envtest suite takes with the programs of `kubette envtest`, and with upstream's."""

import os
import resource
import shlex
import statistics
import subprocess
import sys
import tempfile
import time
from pathlib import Path

from benchmarks import table
from benchmarks.table import Row
from harness.kube_api import apiserver, current_etcd
from harness.session import judges

SUITE = Path(__file__).resolve().parents[2] / "manifests/examples/shop-operator/internal/controller"
TIME = Row("the suite, with the start and the end of its servers", "s")
CPU = Row("its CPU time, with that of the servers", "s")


def built_suite(directory: Path) -> Path:
    program = directory / "suite.test"
    environment = {**os.environ, "CGO_ENABLED": "0"}
    command = [judges.find("go") or "go", "test", "-c", "-vet=off", "-o", str(program)]
    if subprocess.run(command, cwd=SUITE, env=environment, check=False).returncode or not program.exists():
        sys.exit(f"cannot build the suite in {SUITE}")
    return program


def our_assets(directory: Path) -> Path:
    command = [sys.executable, "-m", "kubette.cli", "envtest", f"--kubernetes-version={apiserver.REAL_RELEASE}"]
    environment = {**os.environ, "KUBETTE_HOME": str(directory / "home")}
    return Path(subprocess.check_output(command, env=environment, text=True).strip())


def upstream_assets(directory: Path) -> Path:
    assets = directory / "upstream"
    assets.mkdir()
    commands = {
        "etcd": current_etcd.command(),
        # Without a default route, upstream's server must be told an address. It only writes this one into Endpoints.
        "kube-apiserver": [*apiserver.real(), "--advertise-address=192.0.2.1"],
        "kubectl": apiserver.real("kubectl"),
    }
    for name, command in commands.items():
        script = assets / name
        script.write_text(f'#!/bin/sh\nexec {shlex.join(command)} "$@"\n')
        script.chmod(0o755)
    return assets


def children_cpu_s() -> float:
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime


def run_suite(program: Path, assets: Path) -> dict[Row, float]:
    # These variables would choose other servers, such as the user's cluster.
    overriding = ("USE_EXISTING_CLUSTER", "TEST_ASSET_")
    environment = {name: value for name, value in os.environ.items() if not name.startswith(overriding)}
    environment["KUBEBUILDER_ASSETS"] = str(assets)
    cpu_before_s = children_cpu_s()
    began = time.monotonic()
    done = subprocess.run([program], cwd=SUITE, env=environment, capture_output=True, text=True, check=False)
    if done.returncode:
        sys.exit(f"the suite failed with the programs in {assets}:\n{done.stdout}{done.stderr}")
    return {TIME: time.monotonic() - began, CPU: children_cpu_s() - cpu_before_s}


def measure(quick: bool) -> None:
    if missing := judges.missing("go", judges.CURRENT_ETCD, "kube-apiserver", "kubectl"):
        sys.exit(missing)
    count = 1 if quick else 9
    real = f"Kubernetes {apiserver.REAL_RELEASE}, {current_etcd.title()}"
    print(f"{real}, {os.cpu_count()} cores, medians of {count}\n", flush=True)
    with tempfile.TemporaryDirectory(prefix="kubette-bench-") as name:
        directory = Path(name)
        program = built_suite(directory)
        assets = {"ours": our_assets(directory), "real": upstream_assets(directory)}
        runs: dict[str, list[dict[Row, float]]] = {side: [] for side in assets}
        for _ in range(1 + count):
            for side, path in assets.items():
                runs[side].append(run_suite(program, path))
    medians: dict[str, dict[Row, float]] = {side: {} for side in runs}
    for side, (_, *counted) in runs.items():  # The first run of each side fills the caches.
        for row in (TIME, CPU):
            medians[side][row] = statistics.median(run[row] for run in counted)
    table.show_sides(medians)
