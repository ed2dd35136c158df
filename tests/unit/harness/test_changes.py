"""`scripts/test --changed` runs the larger tests of what the latest commits have changed."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

from harness.session import areas, changes

ROOT = Path(__file__).parents[3]


def commit(checkout, path, date):
    (checkout / path).parent.mkdir(parents=True, exist_ok=True)
    (checkout / path).write_text(date)
    git = ["git", "-c", "user.name=test", "-c", "user.email=test@localhost"]
    for words in (["init", "-q"], ["add", path], ["commit", "-qm", path]):
        subprocess.run([*git, *words], cwd=checkout, env={**os.environ, "GIT_COMMITTER_DATE": date}, check=True)


@pytest.mark.needs("git")
def test_the_latest_commits_are_those_of_the_day_before_the_last_one(tmp_path):
    commit(tmp_path, "old", "2020-03-01T09:00:00Z")
    commit(tmp_path, "edited", "2020-03-01T10:00:00Z")
    commit(tmp_path, "evening", "2020-03-01T23:00:00Z")
    commit(tmp_path, "last", "2020-03-02T11:00:00Z")
    (tmp_path / "edited").write_text("again")
    (tmp_path / "new").touch()
    assert changes.changed_paths(tmp_path) == {"evening", "last", "edited", "new"}


def test_a_change_chooses_its_area_and_a_changed_test_chooses_itself():
    batches = [
        "tests/e2e/tools/test_doctor.py::kubeadm",
        "tests/e2e/network/test_cni.py",
        "tests/e2e/kubelet/test_csi.py",
    ]
    paths = {"components/kubette/tools/doctor/gather.py", "tests/e2e/network/test_cni.py"}
    assert changes.batches_for(paths, batches) == batches[:2]


def test_the_cheapest_batches_come_first_until_the_budget_is_spent():
    costs = {"a": 30.0, "b": 1.0, "c": 9.0, "d": 20.0}
    assert changes.cheapest(costs, costs, 35.0) == ["b", "c", "d"]


def test_every_package_has_an_area():
    assert areas.SOURCES.keys() == areas.AREAS.keys()
    for path in ROOT.glob("components/kubette/*/__init__.py"):
        assert areas.of_sources([str(path.relative_to(ROOT))]), path


@pytest.mark.needs("git")
def test_a_run_has_the_tests_of_the_changed_area(tmp_path):
    commit(tmp_path, "components/kubette/cluster_dns/corefile.py", "2020-03-01T09:00:00Z")
    history = {"GIT_DIR": str(tmp_path / ".git"), "GIT_WORK_TREE": str(tmp_path)}
    files = ["tests/component/network/test_firewall_flush.py", "tests/component/controllers/test_controllers.py"]
    command = [sys.executable, "-m", "pytest", "--collect-only", "--changed=600", *files]
    printed = subprocess.check_output(command, cwd=ROOT, env={**os.environ, **history}, text=True)
    assert "changed areas: network\n" in printed
    assert "<Module test_firewall_flush.py>" in printed
    assert "<Module test_controllers.py>" not in printed
