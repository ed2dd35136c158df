"""A parallel run gives every test to a worker, begins with the longest groups, and keeps clusters off one worker."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

from harness.session import scheduling

CONFTEST = """
from harness.session import scheduling

def pytest_xdist_make_scheduler(config, log):
    return scheduling.Scheduler(config, log)
"""
TEST = """
import os

def test_it():
    with open("ran", "a") as ran:
        print(__name__, os.environ["PYTEST_XDIST_WORKER"], file=ran)
"""


def test_the_longest_groups_begin_first() -> None:
    waiting = ["tests/e2e/test_up.py", "tests/e2e/test_rootless.py", "tests/unit/test_tidy.py"]
    assert scheduling.next_group(waiting, may_start_clusters=True) == "tests/e2e/test_rootless.py"
    assert scheduling.next_group(waiting, may_start_clusters=False) == "tests/unit/test_tidy.py"


def test_the_longest_groups_exist() -> None:
    files = [name.removesuffix("-kubeadm") for name in scheduling.LONGEST if ".py" in name]
    assert [name for name in files if not (scheduling.ROOT / name).exists()] == []


@pytest.mark.slow
def test_all_tests_run_although_one_worker_takes_none_with_clusters(tmp_path: Path) -> None:
    (tmp_path / "tests/e2e").mkdir(parents=True)
    (tmp_path / "pytest.ini").touch()
    (tmp_path / "conftest.py").write_text(CONFTEST)
    (tmp_path / "tests/test_alone.py").write_text(TEST)
    with_clusters = [f"test_cluster_{number}" for number in range(5)]
    for name in with_clusters:
        (tmp_path / f"tests/e2e/{name}.py").write_text(TEST)
    environment = {
        "PATH": os.environ["PATH"],
        "PYTHONPATH": str(scheduling.ROOT / "tests"),
        "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1",
    }
    command = [sys.executable, "-m", "pytest", "-p", "xdist.plugin", "--numprocesses=2", "--dist=loadscope"]
    done = subprocess.run(command, cwd=tmp_path, env=environment, capture_output=True, text=True, check=False)
    assert "6 passed" in done.stdout, done.stdout + done.stderr
    workers = dict(line.split() for line in (tmp_path / "ran").read_text().splitlines())
    assert len({workers[name] for name in with_clusters}) == 1
    assert workers["test_alone"] != workers[with_clusters[0]]
