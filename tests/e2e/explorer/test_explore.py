"""The explorer finds a planted bug of each kind in several operators, and passes them when they are repaired."""

import json
import os
import shlex
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path
from xml.etree import ElementTree

import pytest

from harness.checks import log_check
from harness.documents.documentation import ROOT
from harness.session import judges

PLANTED = Path(__file__).with_name("planted_operators")
OPERATORS = ["plain.py", "with_kopf.py"]
# One pytest run explores all three, which saves two boots.
PROJECT = """
import pytest
import scenarios
from scenarios import cluster

def explored(test, **settings):
    return pytest.mark.kubette_explore(runs=2, **settings)(test)
"""
SYMPTOMS = {
    "test_create": "Secret default/shop-replication is missing",
    "test_toggle": "ConfigMap default/shop-backup was deleted, but it should have lived",
    "test_delete": "ConfigMap kube-public/shop exists, but it should not",
}
FAULTS = {"test_create": "kill", "test_toggle": "stale", "test_delete": "hide"}


@pytest.fixture(scope="module")
def home():
    with tempfile.TemporaryDirectory(prefix="kubette-explore-") as folder, log_check.no_faults_in(Path(folder)):
        yield Path(folder)


def run_pytest(project, home, *args, **variables):
    """Return what pytest has printed, and each test's report."""
    (project / "pytest.ini").touch()
    environment = {name: value for name, value in os.environ.items() if not name.startswith("PYTEST_")}
    environment |= {"KUBETTE_HOME": str(home), "XDG_CACHE_HOME": str(home / ".cache")}
    environment |= {"XDG_STATE_HOME": str(home / ".state"), **variables}
    command = [sys.executable, "-m", "pytest", "-q", *args]
    done = subprocess.run(command, cwd=project, env=environment, capture_output=True, text=True, check=False)
    assert not list(home.glob("pytest-*"))
    reports = [json.loads(path.read_text()) for path in project.glob("explore-report/*/report.json")]
    return done.stdout + done.stderr, {report["scenario"].partition("::")[2]: report for report in reports}


def mark(project, settings):
    lines = [f"{test} = explored(scenarios.{test}, **{values!r})" for test, values in settings.items()]
    (project / "test_marked.py").write_text(PROJECT + "\n".join(lines))


@pytest.mark.batch
@pytest.mark.timeout(1800)
@pytest.mark.parametrize("operator", [*OPERATORS, pytest.param("with_websockets.py", marks=pytest.mark.long)])
def test_each_planted_bug_is_found_and_its_replay_passes_after_the_repair(tmp_path, home, operator):
    shutil.copytree(PLANTED, tmp_path, dirs_exist_ok=True)
    quick = {"settle": 2, "patience": 5, "max_findings": 1, "jobs": 1}
    mark(tmp_path, {test: {"faults": fault, **quick} for test, fault in FAULTS.items()})
    printed, reports = run_pytest(tmp_path, home, OPERATOR=operator, BUGS="crash,stale,missed")
    assert "3 failed" in printed, printed
    findings = {test: report["trials"][-1] for test, report in reports.items()}
    for test, symptom in SYMPTOMS.items():
        assert findings[test]["verdict"] == "found", printed
        assert symptom in findings[test]["differences"], printed
        assert shlex.split(findings[test]["replay"])[:2] == ["pytest", f"test_marked.py::{test}"]
    assert 'killed after "create secrets shop-admin", before "create secrets shop-replication"' in printed
    for directory in tmp_path.glob("explore-report/*"):
        assert ElementTree.parse(directory / "junit.xml").getroot().get("failures") == "1"
        assert "The fault hits" in (directory / "report.html").read_text()

    mark(tmp_path, {test: {"replay": finding["trial"], "settle": 2} for test, finding in findings.items()})
    printed, _ = run_pytest(tmp_path, home, OPERATOR=operator)
    assert "3 passed" in printed, printed


REPLICAS = """
import sys
import pytest
from scenarios import configure

@pytest.fixture(scope="module")
def cluster(kubette_cluster):
    cluster = kubette_cluster()
    cluster.apply("crd.yaml")
    for name in ("shop-a", "shop-b"):
        cluster.spawn(sys.executable, "elected.py", name=name)
    return cluster

@pytest.mark.kubette_explore(jobs=2, runs=2, settle=2, patience=5, faults="pause", max_findings=1)
def test_backup_off(cluster):
    print("The test has begun.")
    configure(cluster, backup=True)
    configure(cluster, backup=False)
    cluster.delete("crd", "databases.shop.example")
"""


@pytest.mark.batch
@pytest.mark.timeout(900)
def test_two_lanes_find_the_write_of_a_deposed_leader_although_the_test_cleans_up(tmp_path, home):
    shutil.copytree(PLANTED, tmp_path, dirs_exist_ok=True)
    (tmp_path / "test_replicas.py").write_text(REPLICAS)
    printed, reports = run_pytest(tmp_path, home, "test_replicas.py")
    assert "undisturbed runs in 2 clusters at once" in printed
    assert "one at a time" not in printed
    finding = reports["test_backup_off"]["trials"][-1]
    assert finding["trial"].startswith("pause program/shop-* --after-write=1"), printed
    assert "Database default/shop .status.backup is true instead of false" in finding["differences"], printed
    assert "That was the state before step 3 (delete customresourcedefinitions" in printed
    (directory,) = tmp_path.glob("explore-report/*")
    logs = {Path(path).name: (directory / path).read_text() for path in finding["logs"]}
    assert logs.keys() == {"output.txt", "program-shop-a.log", "program-shop-b.log"}
    assert "The test has begun." in logs["output.txt"]


def assert_nothing_is_found(printed, reports):
    trials = [trial for report in reports.values() for trial in report["trials"]]
    assert any(trial["verdict"] == "passed" for trial in trials), printed
    assert not any(report["findings"] for report in reports.values()), printed


@pytest.mark.long
@pytest.mark.timeout(3600)
@pytest.mark.parametrize("operator", OPERATORS)
def test_a_repaired_operator_passes_every_trial(tmp_path, home, operator):
    shutil.copytree(PLANTED, tmp_path, dirs_exist_ok=True)
    assert_nothing_is_found(*run_pytest(tmp_path, home, "scenarios.py", "--kubette-explore", OPERATOR=operator))


@pytest.mark.long
@pytest.mark.timeout(3600)
def test_the_example_operator_passes_every_trial(tmp_path, home):
    shutil.copytree(ROOT / "manifests/examples/widget-operator", tmp_path, dirs_exist_ok=True)
    assert_nothing_is_found(*run_pytest(tmp_path, home, "tests/test_widgets.py", "--kubette-explore"))


@pytest.mark.long
@pytest.mark.timeout(3600)
@pytest.mark.parametrize(
    "whose", ["ours", pytest.param("upstream", marks=pytest.mark.needs("kube-controller-manager"))]
)
@pytest.mark.batch
def test_the_workload_controllers_pass_every_trial(tmp_path, home, whose):
    shutil.copytree(PLANTED, tmp_path, dirs_exist_ok=True)
    ours = f"{sys.executable} -m kubette.kube_controller_manager"
    manager = ours if whose == "ours" else judges.find("kube-controller-manager")
    assert_nothing_is_found(*run_pytest(tmp_path, home, "workloads.py", "--kubette-explore", MANAGER=str(manager)))
