"""What may die: each process by kill -9, all machines by a reboot. Nothing acknowledged is lost, no other pod restarts.

The tests share the session's clusters and leave them whole. A single machine without power: course/test_lost_nodes.py.
"""

import json
import re
from collections.abc import Iterator

import pytest

from harness.checks.writer import Writer
from harness.clusters.cluster import CONTROL_PLANE, Cluster
from harness.processes.eventually import eventually
from harness.processes.kubectl import Kubectl

# The machine (of CoreDNS: wherever a pod of it is) and the program.
PROCESSES = [
    *(("controlplane", program) for program in CONTROL_PLANE),
    ("", "coredns"),
    ("node01", "kube-proxy"),
    ("node01", "kubelet"),
    ("node01", "containerd"),
    ("controlplane", "kubelet"),
    ("controlplane", "containerd"),
]
LEADERS = ("kube-controller-manager-", "kube-scheduler-")
# Nodes and pods of the system.
PARTS_MIN = {"kubeadm": 3 + 4 + 3 + 2, "systemd": 3 + 2}


def pod_of(style: str, program: str) -> str:
    """How the name of the pod begins that is started again with the program; empty for a unit."""
    in_pods = {
        "kubeadm": {**{name: f"{name}-controlplane" for name in CONTROL_PLANE}, "kube-proxy": "kube-proxy-"},
        "systemd": {},
    }
    return {"coredns": "coredns-", **in_pods[style]}.get(program, "")


@pytest.fixture(scope="module")
def pods(cluster: Cluster) -> Iterator[Kubectl]:
    """A deployment on both workers that nothing here may restart."""
    admin = cluster.kubectl
    admin("create", "namespace", "survival")
    kubectl = admin.in_namespace("survival")
    kubectl("create", "deployment", "web", "--image=nginx", "--replicas=2")
    kubectl("expose", "deployment", "web", "--port=80")
    kubectl("rollout", "status", "deployment/web", "--timeout=60s")
    yield kubectl
    admin("delete", "namespace", "survival", "--wait=false")


def restarts(kubectl: Kubectl) -> dict[str, int]:
    """Every container of the cluster with its restart count."""
    found = {}
    for pod in kubectl.json("get", "pods", "-A")["items"]:
        name, is_ours = pod["metadata"]["name"], pod["metadata"]["namespace"] == "survival"
        for status in pod["status"].get("containerStatuses") or []:
            if is_ours or pod["metadata"]["namespace"] == "kube-system":
                # A pod of ours must keep its very container.
                found[f"{name}/{status['containerID'] if is_ours else status['name']}"] = status["restartCount"]
    return found


def pid(cluster: Cluster, machine: str, program: str) -> int:
    """The oldest process of that name; 0 when there is none."""
    for line in cluster.run("ssh", machine, "--", "ps", "-eo", "pid=,args=").stdout.splitlines():
        number, command = line.split()[:2]
        if command.rpartition("/")[2] == program:
            return int(number)
    return 0


def is_whole(style: str, kubectl: Kubectl) -> bool:
    """Every node and every pod of the system is Ready.

    A server that waits for its etcd does not answer: that is a no, too.
    """
    done = kubectl.run("get", "nodes,pods", "-n", "kube-system", "-o", "json", "--request-timeout=15s")
    if done.returncode != 0:
        return False
    items = json.loads(done.stdout)["items"]
    conditions = [{c["type"]: c["status"] for c in item["status"].get("conditions") or []} for item in items]
    return len(items) >= PARTS_MIN[style] and all(c.get("Ready") == "True" for c in conditions)


def case(machine: str, program: str) -> object:
    is_alike_in_both_styles = program in ("coredns", "containerd")
    marks = pytest.mark.any_style if is_alike_in_both_styles else ()
    return pytest.param(machine, program, id=f"{program}-{machine}".strip("-"), marks=marks)


@pytest.mark.parametrize(("machine", "program"), [case(machine, program) for machine, program in PROCESSES])
def test_a_killed_process_comes_back_and_nothing_else_restarts(
    style: str, cluster: Cluster, pods: Kubectl, machine: str, program: str
) -> None:
    eventually(lambda: is_whole(style, pods), timeout_s=60)
    if not machine:
        machine = pods.in_namespace("kube-system").jsonpath(
            "{.items[0].spec.nodeName}", "pods", "-l", "k8s-app=kube-dns"
        )
    before = restarts(pods)
    # A leader that lost its lease in the test before is no pod in one style, and may be waiting for its restart.
    old = eventually(lambda: pid(cluster, machine, program), what=f"a {program} on {machine}")
    with Writer(cluster.kubeconfig, re.sub(r"[^a-z]", "", f"{program}{machine}")) as writer:
        cluster.on(machine, "kill", "-9", str(old))
        eventually(lambda: pid(cluster, machine, program), lambda new: new not in (0, old), what=f"a new {program}")
        writer.goes_on(timeout_s=60)
    assert writer.lost() == set()
    eventually(lambda: is_whole(style, pods), timeout_s=60)

    def more() -> set[str]:
        now = restarts(pods)
        return {name.partition("/")[0] for name in now if now[name] != before.get(name)}

    pod = pod_of(style, program)
    if pod:
        # The kubelet tells of each pod by itself: that of another may be counted first.
        changed = eventually(
            more, lambda names: any(name.startswith(pod) for name in names), what=f"the restart of {pod} counted"
        )
        if program in ("etcd", "kube-apiserver"):  # a leader that cannot renew its lease in time ends, as upstream's
            changed = {name for name in changed if not name.startswith(LEADERS)}
        assert len(changed) == 1
        assert changed.pop().startswith(pod)
    else:
        assert more() == set()


def test_a_reboot_of_all_machines_brings_the_same_cluster_back(style: str, cluster: Cluster, pods: Kubectl) -> None:
    def objects() -> dict[str, str]:
        kinds = "nodes,namespaces,deployments,replicasets,services,configmaps,secrets,serviceaccounts,clusterroles,pods"
        return {
            f"{o['kind']} {o['metadata'].get('namespace', '')}/{o['metadata']['name']}": o["metadata"]["uid"]
            for o in pods.json("get", kinds, "-A")["items"]
        }

    def starts() -> list[int]:
        """How often each container of ours was started again."""
        return [
            status["restartCount"]
            for pod in pods.json("get", "pods")["items"]
            for status in pod["status"]["containerStatuses"]
        ]

    pods("create", "configmap", "before", "--from-literal=a=b")
    eventually(lambda: is_whole(style, pods), timeout_s=60)
    before, started = objects(), starts()
    cluster("down")
    assert pods.run("get", "nodes", timeout_s=20).returncode != 0
    said = cluster.up()
    assert f'Starting cluster "{cluster.name}"' in said
    assert "kubeadm init" not in said
    # Until its kubelet has looked, a pod is said to be as Ready as it was before the reboot.
    eventually(
        starts,
        lambda now: all(count > old for count, old in zip(now, started, strict=True)),
        timeout_s=90,
        what="containers that were started again",
    )
    eventually(lambda: is_whole(style, pods), timeout_s=90)
    pods.wait("condition=Ready", "pods", "--all", timeout_s=60)
    now = objects()
    # Bootstrap tokens expire and finished namespaces go; everything that is left is the same object.
    gone = {name for name in before if name not in now}
    assert not {name for name in gone if " survival/" in name or " kube-system/" in name}
    assert {name for name in now if name in before and now[name] != before[name]} == set()
    assert pods.jsonpath("{.data.a}", "configmap", "before") == "b"
    address = pods.jsonpath("{.spec.clusterIP}", "service", "web")
    eventually(
        lambda: cluster.run("ssh", "node01", "--", "curl", "-s", "-m", "2", f"http://{address}").stdout,
        lambda page: "nginx" in page,
    )
    # The host's kernel has not rebooted, but the machine has a new boot ID.
    boot_id = cluster.on("node01", "cat", "/proc/sys/kernel/random/boot_id").strip()
    reboots = ("get", "events", "--namespace=default", "--field-selector=reason=Rebooted")
    eventually(lambda: f"Node node01 has been rebooted, boot id: {boot_id}" in cluster.kubectl(*reboots))
