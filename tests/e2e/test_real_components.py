"""Upstream's programs in the place of ours in a running cluster, and back again,
as docs/real-components.md tells it.
"""

import contextlib
import re
import shutil
from collections.abc import Callable, Iterator
from typing import Any

import pytest

from harness import apiserver, control_plane
from harness.cluster import Cluster
from harness.eventually import eventually

pytestmark = [pytest.mark.more, pytest.mark.needs("kube-apiserver", "kube-controller-manager", "kube-scheduler")]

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
    with contextlib.ExitStack() as stack:
        for name in programs:
            shutil.copy(apiserver.real(name)[0], lab.home / lab.name / "machines/controlplane/opt")
            script = "s#/usr/local/bin/#/opt/#; /--pod-eviction-timeout/d; /--runtime-config/d"
            stack.enter_context(control_plane.edited(lab, "systemd", name, script))
            assert f"/opt/{name}" in control_plane.process(lab, name)
        yield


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


@pytest.mark.long  # the real one waits a minute for its watches when it is stopped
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
