"""What surrounds the exercises: the way back, the machines' command, teachers' files, and the end of an exam."""

import json
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from harness.clusters import learner
from harness.clusters.cluster import Cluster
from harness.clusters.learner import lab
from harness.processes.eventually import eventually
from kubette.machines import layout
from kubette.tools.lab import attempt, library

pytestmark = pytest.mark.long


@pytest.fixture(scope="module")
def mine(new_cluster: Callable[..., Cluster]) -> Iterator[Cluster]:
    cluster = new_cluster("course")
    cluster.up("--workers=1")
    learner.do_own_work(cluster)
    yield cluster
    cluster.remove()


def write_exercise(path: Path, **more: str) -> str:
    check = {"run": f"kubectl get configmap {path.stem}", "missing": "it is not there"}
    path.write_text(json.dumps({"title": path.stem, "task": "Create it.", "check": [check], **more}))
    return str(path)


def test_a_learner_passes_on_a_machine_and_goes_on_to_the_next(mine: Cluster, tmp_path: Path) -> None:
    write_exercise(tmp_path / "a.yaml")
    write_exercise(tmp_path / "b.yaml")
    lab(mine, "start", str(tmp_path))
    assert 'exercise "a" is under way' in mine.run("lab", "start", "quota").stderr
    assert f'Work in cluster "{mine.name}"' in mine.typed("node01", "kubette lab task")
    assert "it is not there" in mine.refused("node01", "kubette lab check")
    assert f"lab start {tmp_path}" in mine.typed("controlplane", "kubectl create configmap a && kubette lab check")
    assert "objects: configmaps/homework/a" in lab(mine, "start", str(tmp_path))
    assert [line.split()[2] for line in lab(mine, "list", str(tmp_path)).splitlines()] == ["STATE", "done", "under"]
    lab(mine, "reset")
    assert "has no checkpoint" in mine.run("rollback").stderr


def test_a_reset_works_on_a_wreck_and_keeps_a_way_back(mine: Cluster) -> None:
    before = learner.picture(mine)
    lab(mine, "start", "uncordon")
    mine.typed("controlplane", "echo essay | tee /opt/essay /tmp/essay")
    mine("machine", "stop", "node01")
    assert "controlplane:/opt/essay" in lab(mine, "reset")
    mine.typed("controlplane", "rm /tmp/essay")
    assert learner.picture(mine) == before

    mine("rollback", "lab-work-uncordon", timeout_s=learner.TIMEOUT_S)
    assert mine.typed("controlplane", "cat /opt/essay /tmp/essay") == "essay\nessay\n"
    mine.typed("controlplane", "rm -r /etc/kubernetes /var/lib/etcd")
    mine("down")
    assert "rollback lab-work-uncordon-2" in lab(mine, "reset")
    assert learner.picture(mine) == before


def test_a_reset_that_boots_brings_the_shared_volumes_back(mine: Cluster) -> None:
    mine.typed("node01", "echo before > /var/shared-volumes/note")
    lab(mine, "start", "taint")
    mine.typed("node01", "echo after > /var/shared-volumes/note")
    mine("down")  # After a restart, only a boot can return to the checkpoint.
    mine.up()
    lab(mine, "reset")
    assert mine.typed("controlplane", "cat /var/shared-volumes/note; rm /var/shared-volumes/note") == "before\n"


def test_a_failed_setup_names_its_line_and_is_undone(mine: Cluster, tmp_path: Path) -> None:
    file = write_exercise(tmp_path / "bad.yaml", setup="kubectl delete secret notes\nkubectl cordon node09\ntrue")
    failed = mine.run("lab", "start", file, timeout_s=learner.TIMEOUT_S)
    assert "controlplane# kubectl cordon node09: exit code 1" in failed.stderr
    mine.kubectl("get", "secret", "notes", "--namespace=homework")
    assert "nothing to reset" in lab(mine, "reset")


def test_the_fault_of_an_earlier_releases_exercise_is_repaired(mine: Cluster) -> None:
    mine.kubectl("cordon", "node01")
    attempt.Attempt(library.own("uncordon"), is_set_up=True).save(layout.Layout(mine.home / mine.name))
    assert "an earlier release of kubette started it" in lab(mine, "reset")
    assert "SchedulingDisabled" not in mine.kubectl("get", "nodes")
    assert "nothing to reset" in lab(mine, "reset")


def test_a_scenario_goes_from_step_to_step_on_the_machines(mine: Cluster, tmp_path: Path) -> None:
    details = {
        "intro": {"background": "back.sh", "foreground": "fore.sh"},
        "steps": [{"text": "one.md", "verify": "one.sh"}, {"background": "two.sh"}],
        "assets": {"host02": [{"file": "*", "target": "~/", "chmod": "+x"}]},
    }
    contents = {
        "index.json": json.dumps({"details": details, "backend": {"imageid": "kubernetes-kubeadm-2nodes"}}),
        "back.sh": "hostname > /root/ready\r\n",
        "fore.sh": "until [ -s /root/ready ]; do sleep 0.1; done",
        "one.md": "Run `./tool`{{exec}}.<details><summary>Tip</summary>It is on node01.</details>",
        "one.sh": "kubectl get storageclass local-path && ssh node01 ls used",
        "two.sh": "exit 3",
        "assets/tool": "#!/bin/sh\ntouch used\n",
    }
    (tmp_path / "assets").mkdir()
    for name, text in contents.items():
        (tmp_path / name).write_text(text)
    assert "Run `./tool`.\n" in lab(mine, "start", str(tmp_path))
    assert mine.typed("controlplane", "cat ready; kubette lab hint") == "controlplane\nhint 1 of 1: It is on node01.\n"
    refused = mine.run("lab", "check")
    assert refused.returncode == 1
    assert "cannot access 'used'" in refused.stdout
    assert "written for two nodes with 2 GiB" in refused.stderr
    advanced = mine.typed("node01", "./tool && kubette lab check")
    assert "step 2 of 2" in advanced
    assert "two.sh has failed with exit code 3" in advanced
    assert "nothing was graded" in lab(mine, "check")
    lab(mine, "reset")


def test_an_exam_ends_on_time_without_any_terminal(mine: Cluster, tmp_path: Path) -> None:
    file = write_exercise(tmp_path / "late.yaml", solve="kubectl create configmap late")
    lab(mine, "exam", file, "--time=3s")
    eventually(lambda: json.loads((mine.home / mine.name / "exam.json").read_text())["is_over"], timeout_s=90)
    mine.typed("controlplane", "kubectl create configmap late")
    assert "the exam is over" in mine.run("lab", "start", "1").stderr
    result = lab(mine, "finish")
    assert "a score of 0%" in result
    assert "kubectl create configmap late" in result
    lab(mine, "reset")
