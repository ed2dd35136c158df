"""Takes every exercise through its start, a wrong state, its solution and two resets, beside the learner's own work.

The solution comes before the resets, which halves the number of boots. test_lab_course.py resets a wrecked cluster.
Each exercise runs with enough seeds to use every choice of its variants, and those must refuse the course's answer.
An exercise runs in the second style only if its scripts differ there. All but a small sample are long.
"""

import json
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest

from harness.clusters import doctor_visits, lab_errors, lab_variants, learner
from harness.clusters.cluster import Cluster
from harness.clusters.learner import lab
from harness.processes.eventually import eventually
from kubette.tools.lab import library, outage_list
from kubette.tools.lab.exercise import STYLES, Exercise

SAMPLE = ("uncordon-kubeadm-seed0", "rollout-undo-kubeadm-seed1")
JUDGES = {"helm-install": "helm", "helm-rollback": "helm", "ingress-paths": "traefik", "gateway-route": "traefik"}
# A learner who is lost deletes the wrong thing. Without an API, that is a file.
BLUNDER = "kubectl --request-timeout=3s -n homework delete secret notes || rm /opt/notes"
# After the course's answer to these, a variant's own solution would no longer fit the cluster.
ONE_TRY_ONLY = (
    "certificate-renewal",
    "drain-bare-pod",
    "drain-node",
    "encryption-at-rest",
    "etcd-lost",
    "etcd-restore",
    "etcd-stale",
    "kubeadm-init",
    "kubeadm-upgrade",
    "oidc-login",
)
# The solution of these makes a less important pod wait, and the doctor rightly reports that.
LEFT_BY_SOLUTION = {"outage-grafana": "pod-unschedulable", "priority": "pod-unschedulable"}


def _runs_in(one: Exercise, style: str) -> bool:
    if style not in one.styles:
        return False
    first = one.styles[0]
    return style == first or any(one.steps(which, style) != one.steps(which, first) for which in ("setup", "solve"))


def _shape(one: Exercise) -> str:
    """Return what the cluster needs. Most exercises get the smallest, whose boots are the cheapest."""
    return JUDGES.get(one.name) or ("three" if "node02" in one.needs else "plain")


def _batch(one: Exercise, seed: int) -> str:
    if one.name in outage_list.names():
        return "outages"
    return f"{'plain' if _shape(one) == 'plain' else 'larger'}-seed{min(seed, 2)}"


def _cases() -> Iterator[Any]:
    variants: list[tuple[int, Exercise]] = []
    for name in (*library.names(), *outage_list.names()):
        variants += enumerate(lab_variants.of(name))
    variants.sort(key=lambda variant: (_shape(variant[1]), variant[0]))
    for style in STYLES:
        for seed, one in variants:
            case = f"{one.name}-{style}-seed{seed}"
            marks = [lab_errors.marker(one.name)]
            if case not in SAMPLE:
                marks += [pytest.mark.long, pytest.mark.batch(_batch(one, seed))]
            if one.name in JUDGES:
                marks.append(pytest.mark.needs(JUDGES[one.name]))
            if _runs_in(one, style):
                yield pytest.param(style, one, seed, id=case, marks=marks)


@pytest.fixture(scope="module")
def clusters() -> Iterator[dict[str, Cluster]]:
    """The cluster that the previous test has left, under its name."""
    kept: dict[str, Cluster] = {}
    yield kept
    for cluster in kept.values():
        cluster.remove()


@pytest.fixture
def mine(
    clusters: dict[str, Cluster], new_cluster: Callable[..., Cluster], style: str, one: Exercise, tmp_path: Path
) -> Iterator[Cluster]:
    shape = _shape(one)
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


def findings(cluster: Cluster) -> list[str]:
    return [finding["id"] for finding in json.loads(cluster.run("doctor", "-o", "json").stdout)["findings"]]


def type_the_courses_answer(cluster: Cluster, name: str, style: str) -> None:
    for step in lab_variants.of(name)[0].steps("solve", style):
        if cluster.run("ssh", step.at or "controlplane", "--", "timeout", "15", "bash", "-ec", step.shell).returncode:
            return


@pytest.mark.parametrize(("style", "one", "seed"), list(_cases()))
def test_an_exercise_is_solved_and_reset_without_harm(mine: Cluster, style: str, one: Exercise, seed: int) -> None:
    name = one.name
    worker = max(one.needs, default="node01")
    wants_my_file = "/opt/snapshot-pre-boot.db" in one.creates
    if wants_my_file:
        assert "/opt/snapshot-pre-boot.db, which is in use" in mine.run("lab", "start", name).stderr
        mine.typed("controlplane", "mv /opt/snapshot-pre-boot.db /opt/mine.db")
    before = learner.picture(mine, worker)

    printed = lab(mine, "start", name, f"--seed={seed}")
    assert " ".join(one.task.split()) in " ".join(printed.split())  # The task is wrapped to the terminal's width.
    if one.doctor and style == "kubeadm":
        eventually(lambda: findings(mine), lambda found: one.doctor in found, timeout_s=90)
    mine.typed("controlplane", BLUNDER)
    is_memorised = seed > 0 and name not in ONE_TRY_ONLY
    if is_memorised:
        type_the_courses_answer(mine, name, style)
    graded = mine.run("lab", "check", f"--wait={2 if is_memorised else 0}s", timeout_s=learner.TIMEOUT_S)
    assert (graded.returncode, "still missing" in graded.stdout) == (1, True), graded.stdout + graded.stderr
    solved = lab(mine, "solve")
    assert f"{name}: done ({len(one.checks)} of {len(one.checks)})" in solved
    assert " ".join(one.explanation.split()) in " ".join(solved.split())
    if not is_memorised:  # The wrong answer may have left objects that the doctor rightly reports.
        left = LEFT_BY_SOLUTION.get(name)
        doctor_visits.wait_for(mine, lambda found: doctor_visits.has_no_error([f for f in found if f["id"] != left]))

    assert f"rollback lab-work-{name}" in lab(mine, "reset", name)
    assert "nothing to reset" in lab(mine, "reset", name)
    assert learner.picture(mine, worker) == before
    if wants_my_file:
        mine.typed("controlplane", "mv /opt/mine.db /opt/snapshot-pre-boot.db")
