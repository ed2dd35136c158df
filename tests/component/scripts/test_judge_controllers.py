"""`scripts/judge-controllers` beside upstream's control plane."""

import subprocess
import sys
from pathlib import Path

import pytest

SCRIPT = Path(__file__).parents[3] / "scripts/judge-controllers"
pytestmark = pytest.mark.slow


@pytest.mark.root
@pytest.mark.needs("current-etcd", "kube-apiserver", "kube-controller-manager", "kube-scheduler")
def test_a_short_story_of_each_subject_ends_the_same() -> None:
    done = subprocess.run(
        [sys.executable, SCRIPT, "--stories=1", "--steps=2", "--parallel=11"],
        capture_output=True,
        text=True,
        check=False,
    )
    assert done.returncode == 0, done.stdout + done.stderr
    assert done.stdout.splitlines()[-1].split() == ["all", "11", "11"]


def test_an_unknown_subject_is_refused() -> None:
    done = subprocess.run([sys.executable, SCRIPT, "replicas"], capture_output=True, text=True, check=False)
    assert done.returncode == 2
    assert "unknown subject replicas; choose from deployment, " in done.stderr
