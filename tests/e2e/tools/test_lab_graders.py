"""An exercise's grader rejects plausible mistakes, and an exercise says what it needs."""

import os
import subprocess
import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from harness.clusters import learner
from harness.clusters.cluster import Cluster
from harness.clusters.lab_mistakes import MISTAKES
from harness.session import judges
from kubette.tools.lab import library

pytestmark = pytest.mark.long

EXERCISES = library.load()
WITH_HELM = ("helm-install", "helm-rollback")
WITH_INGRESS = ("ingress-paths", "gateway-route")
STEP_TIMEOUT_S = 300.0


@pytest.fixture(scope="module")
def lab(new_cluster: Callable[..., Cluster]) -> Iterator[Cluster]:
    cluster = new_cluster("graders")
    cluster.boot_prepared(workers=1)
    yield cluster
    cluster.remove()


@contextmanager
def started(lab: Cluster, name: str) -> Iterator[None]:
    try:
        lab("lab", "start", name, timeout_s=STEP_TIMEOUT_S)
        yield
    finally:
        lab("lab", "reset", name, timeout_s=STEP_TIMEOUT_S)


def reject_the_mistakes(lab: Cluster, name: str) -> None:
    for mistake in MISTAKES[name]:
        with started(lab, name):
            lab.typed("controlplane", "set -e\n" + mistake.shell(EXERCISES[name]))
            # The wait gives a wrong solution time to take effect, and so to pass if the grader is too lenient.
            graded = lab.run("lab", "check", "--wait=3s")
            assert graded.returncode == 1, graded.stdout
            assert mistake.complaint in graded.stdout


def advice(lab: Cluster, name: str) -> str:
    """Return the command that a refused start recommends."""
    refused = lab.run("lab", "start", name)
    assert refused.returncode == 1
    assert f'cannot start exercise "{name}": it needs ' in refused.stderr
    assert "under way" not in lab("lab", "list")
    return refused.stderr.splitlines()[-1].strip()


@pytest.mark.batch("offline")
@pytest.mark.parametrize("name", [name for name in MISTAKES if name not in WITH_HELM + WITH_INGRESS])
def test_an_exercise_that_needs_nothing_is_graded(lab: Cluster, name: str) -> None:
    reject_the_mistakes(lab, name)


@pytest.mark.batch("tools")
@pytest.mark.needs("helm")
def test_the_helm_exercises_are_graded_after_the_command_that_they_recommend(lab: Cluster) -> None:
    if not Path("/usr/bin/helm").exists():  # Machines have the programs in the host's /usr/bin.
        (command,) = {advice(lab, name) for name in WITH_HELM}
        path = f"{Path(sys.executable).parent}:{Path(judges.find('helm')).parent}:{os.defpath}"
        subprocess.run(["bash", "-c", command], env={**lab.environment, "PATH": path}, check=True)
    for name in WITH_HELM:
        reject_the_mistakes(lab, name)


@pytest.mark.batch("tools")
@pytest.mark.needs("traefik", "curl")
def test_the_routing_exercises_are_graded_with_the_add_on_that_they_recommend(lab: Cluster, tmp_path: Path) -> None:
    assert {advice(lab, name) for name in WITH_INGRESS} == {f"kubette addon --name {lab.name} enable ingress"}
    learner.install_ingress(lab, tmp_path)
    for name in WITH_INGRESS:
        reject_the_mistakes(lab, name)
