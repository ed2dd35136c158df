"""Takes every exercise through its start, a wrong state, its solution and two resets, beside the learner's own work.

The solution comes before the resets, which halves the number of boots. test_lab_course.py resets a wrecked cluster.
An exercise runs in the second style only if its scripts differ there. All but a small sample are long.
"""

import json
import shutil
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest

from harness.clusters import doctor_visits, learner
from harness.clusters.cluster import Cluster
from harness.clusters.learner import lab
from harness.processes.eventually import eventually
from kubette.tools.lab import library
from kubette.tools.lab.exercise import STYLES, Exercise

EXERCISES = library.load()
SAMPLE = ("uncordon-kubeadm", "rollout-undo-kubeadm")
JUDGES = {"helm-install": "helm", "helm-rollback": "helm", "ingress-paths": "traefik", "gateway-route": "traefik"}
# A learner who is lost deletes the wrong thing. Without an API, that is a file.
BLUNDER = "kubectl --request-timeout=3s -n homework delete secret notes || rm /root/notes"


def _runs_in(one: Exercise, style: str) -> bool:
    if style not in one.styles:
        return False
    first = one.styles[0]
    return style == first or any(one.steps(which, style) != one.steps(which, first) for which in ("setup", "solve"))


def _shape(one: Exercise) -> str:
    """Return what the cluster needs. Most exercises get the smallest, whose boots are the cheapest."""
    return JUDGES.get(one.name) or ("three" if "node02" in one.needs else "plain")


def _cases() -> Iterator[Any]:
    for style in STYLES:
        for one in sorted(EXERCISES.values(), key=_shape):
            case = f"{one.name}-{style}"
            marks = [] if case in SAMPLE else [pytest.mark.long]
            if one.name in JUDGES:
                marks.append(pytest.mark.needs(JUDGES[one.name]))
            if _runs_in(one, style):
                yield pytest.param(style, one.name, id=case, marks=marks)


@pytest.fixture(scope="module")
def clusters() -> Iterator[dict[str, Cluster]]:
    """The cluster that the previous test has left, under its name."""
    kept: dict[str, Cluster] = {}
    yield kept
    for cluster in kept.values():
        cluster.remove()


@pytest.fixture
def mine(
    clusters: dict[str, Cluster], new_cluster: Callable[..., Cluster], style: str, name: str, tmp_path: Path
) -> Iterator[Cluster]:
    shape = _shape(EXERCISES[name])
    key = f"labs-{style}-{shape}"
    if key not in clusters:
        while clusters:
            clusters.popitem()[1].remove()
        made = clusters[key] = new_cluster(key)
        made.up(f"--style={style}", f"--workers={2 if shape == 'three' else 1}")
        made.kubectl("rollout", "status", "deployment/coredns", "--namespace=kube-system", timeout_s=120)
        if shape == "helm":
            learner.install_helm(made)
        if shape == "traefik":
            learner.install_ingress(made, tmp_path)
        learner.do_own_work(made)
    cluster = clusters[key]
    yield cluster
    if (cluster.home / cluster.name / "lab.json").exists():  # The test has failed.
        lab(cluster, "reset")
    shutil.rmtree(cluster.home / cluster.name / "checkpoints", ignore_errors=True)


def findings(cluster: Cluster) -> list[str]:
    return [finding["id"] for finding in json.loads(cluster.run("doctor", "-o", "json").stdout)["findings"]]


@pytest.mark.parametrize(("style", "name"), list(_cases()))
# Exercises break components on purpose, and rollbacks take objects away from under the controllers.
@pytest.mark.logs("logged an error", "failed its probe", "ran out of memory")
def test_an_exercise_is_solved_and_reset_without_harm(mine: Cluster, style: str, name: str) -> None:
    one = EXERCISES[name]
    if name == "etcd-backup":  # It asks for the name that the learner's own backup has.
        assert "/opt/snapshot-pre-boot.db, which is in use" in mine.run("lab", "start", name).stderr
        mine.typed("controlplane", "mv /opt/snapshot-pre-boot.db /opt/mine.db")
    before = learner.picture(mine)

    printed = lab(mine, "start", name)
    assert " ".join(one.task.split()) in " ".join(printed.split())  # The task is wrapped to the terminal's width.
    if one.doctor and style == "kubeadm":
        eventually(lambda: findings(mine), lambda found: one.doctor in found, timeout_s=90)
    mine.typed("controlplane", BLUNDER)
    graded = mine.run("lab", "check")
    assert (graded.returncode, "still missing" in graded.stdout) == (1, True), graded.stdout + graded.stderr
    assert f"{name}: done ({len(one.checks)} of {len(one.checks)})" in lab(mine, "solve")
    doctor_visits.wait_for(mine, doctor_visits.has_no_error)

    assert f"rollback lab-work-{name}" in lab(mine, "reset", name)
    assert "nothing to reset" in lab(mine, "reset", name)
    assert learner.picture(mine) == before
    if name == "etcd-backup":
        mine.typed("controlplane", "mv /opt/mine.db /opt/snapshot-pre-boot.db")
