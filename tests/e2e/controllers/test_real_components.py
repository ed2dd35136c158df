"""`kubette swap`: upstream's programs in the place of ours in a running cluster, and back again."""

import contextlib
import re
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest

from harness.clusters import upstream
from harness.clusters.cluster import Cluster
from harness.clusters.upstream import SWAP_TIMEOUT_S
from harness.kube_api import apiserver
from harness.processes.eventually import eventually

pytestmark = pytest.mark.needs("kube-apiserver", "kube-controller-manager", "kube-scheduler")

LEADERS = ("kube-controller-manager", "kube-scheduler")
REFUSALS = (
    r"is forbidden: User|could not find the requested resource|unable to decode|proto: |Recovered from "
    r"a panic|Traceback"
)


def workload(kind: str, name: str) -> dict[str, Any]:
    # Go spells `&` and `>` otherwise in JSON, and sorts keys.
    container = {"name": "a", "image": "busybox", "command": ["sh", "-c", "echo up >&2 && exec sleep 3600"]}
    template = {
        "spec": {"terminationGracePeriodSeconds": 0, "containers": [container]},
        "metadata": {"labels": {"app": name}},
    }
    return {
        "apiVersion": "apps/v1",
        "kind": kind,
        "metadata": {"name": name},
        "spec": {"selector": {"matchLabels": {"app": name}}, "template": template},
    }


def roll_out(lab: Cluster, namespace: str) -> None:
    """One of each kind that keeps pods, in a new namespace."""
    kubectl = lab.kubectl.in_namespace(namespace)
    kubectl("create", "namespace", namespace)
    kubectl.wait("create", "serviceaccount/default", timeout_s=120)
    kubectl.apply(*(workload(kind, kind.lower()) for kind in ("Deployment", "StatefulSet", "DaemonSet")))
    kubectl("rollout", "status", "deployments,statefulsets,daemonsets", timeout_s=120)


def made_in(lab: Cluster, namespace: str) -> dict[str, str]:
    found = lab.kubectl.in_namespace(namespace).json("get", "pods,replicasets,controllerrevisions")["items"]
    return {one["metadata"]["name"]: one["metadata"]["uid"] for one in found}


def refusals(lab: Cluster, *units: str) -> set[str]:
    return {
        line for unit in units for line in lab("logs", "controlplane", unit).splitlines() if re.search(REFUSALS, line)
    }


@pytest.fixture(scope="module")
def lab(new_cluster: Callable[..., Cluster]) -> Iterator[Cluster]:
    made = new_cluster("real")
    made.up("--style=systemd", "--workers=1", f"--kubernetes-version={apiserver.REAL_RELEASE}")
    roll_out(made, "first")
    yield made
    made.remove()


@contextlib.contextmanager
def replaced(lab: Cluster, *programs: str) -> Iterator[None]:
    for name in programs:
        lab("swap", name, apiserver.real(name)[0], timeout_s=SWAP_TIMEOUT_S)
        assert (upstream.owners(lab)[name], upstream.is_python(lab, name)) == ("custom", False)
    yield
    for name in programs:
        assert lab("swap", name, "--back", timeout_s=SWAP_TIMEOUT_S) == f"{name} is now kubette's\n"
        assert (upstream.owners(lab)[name], upstream.is_python(lab, name)) == ("kubette", True)


def test_a_program_that_exits_is_taken_back_and_its_log_is_shown(lab: Cluster, tmp_path: Path) -> None:
    done = lab.run("swap", "scheduler", upstream.broken_program(tmp_path), timeout_s=SWAP_TIMEOUT_S)
    assert done.returncode == 1
    assert "the new kube-scheduler on controlplane exited; the previous program runs again" in done.stderr
    assert upstream.LAST_WORDS in done.stderr
    assert upstream.is_python(lab, "kube-scheduler")
    assert "all components are kubette's" in lab("status")
    assert not list((lab.home / lab.name / "foreign-programs").iterdir())


@pytest.mark.parametrize(
    ("words", "reason"),
    [
        (("coredns", "/bin/true"), "the components are etcd, kube-apiserver"),
        (("kubelet", "/bin/true"), "would restart the pods"),
        (("kube-scheduler", "/nowhere"), "cannot read /nowhere: no such file or directory"),
        (("kube-scheduler", "/etc/passwd"), "it is not executable"),
        (("kube-scheduler", "--back"), "it has not been swapped"),
        (("kube-scheduler",), "expected 'kubette swap COMPONENT PROGRAM|--back'"),
    ],
)
def test_a_swap_that_cannot_work_is_refused(lab: Cluster, words: tuple[str, ...], reason: str) -> None:
    done = lab.run("swap", *words)
    assert done.returncode == 1
    assert reason in done.stderr


def test_an_etcd_that_could_not_read_the_data_is_refused(lab: Cluster, tmp_path: Path) -> None:
    done = lab.run("swap", "etcd", upstream.script(tmp_path / "etcd", "echo etcd Version: 3.4.23"))
    assert "etcd 3.4.23 cannot read the data of etcd 3." in done.stderr


def test_the_real_scheduler_and_controllers_take_over_and_give_back_without_replacing_a_pod(lab: Cluster) -> None:
    first, before = made_in(lab, "first"), refusals(lab, *LEADERS)
    with replaced(lab, *LEADERS):
        roll_out(lab, "theirs")
        theirs = made_in(lab, "theirs")
        kubectl = lab.kubectl.in_namespace("brief")
        kubectl("create", "namespace", "brief")
        kubectl("create", "job", "once", "--image=busybox", "--", "true")
        kubectl.wait("condition=Complete", "job/once")
        kubectl("delete", "job/once", "--cascade=foreground")
        kubectl("delete", "namespace", "brief", timeout_s=120)
        assert made_in(lab, "first") == first
        assert not (new := refusals(lab, *LEADERS) - before), "\n".join(new)
    roll_out(lab, "again")
    assert (made_in(lab, "first"), made_in(lab, "theirs")) == (first, theirs)


@pytest.mark.long
def test_all_of_ours_work_for_the_real_api_server_and_ours_goes_on_with_its_data(lab: Cluster) -> None:
    first = made_in(lab, "first")
    kubectl = lab.kubectl.in_namespace("stored")
    with replaced(lab, "kube-apiserver"):
        roll_out(lab, "stored")
        kubectl("expose", "deployment", "deployment", "--port=80")
        address = kubectl.jsonpath("{.spec.clusterIP}", "service/deployment")
        eventually(lambda: address in kubectl.exec("statefulset-0", "nslookup deployment"))
        assert kubectl("logs", "statefulset-0") == "up\n"
        kubectl("create", "secret", "generic", "sealed", "--from-literal=a=b")
        stored = made_in(lab, "stored")
    roll_out(lab, "last")
    assert kubectl.jsonpath("{.data.a}", "secret/sealed") == "Yg=="
    assert (made_in(lab, "first"), made_in(lab, "stored")) == (first, stored)
