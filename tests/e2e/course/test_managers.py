"""Rows C08, C09 and S03-S05: kube-controller-manager and kube-scheduler as processes. What the controllers do is in
test_controllers.py (C01, C06) and test_lost_nodes.py (C02-C05), what the scheduler does in test_scheduling.py (S02) and
test_trace.py (S01).
"""

import pytest

from harness.clusters import control_plane
from harness.clusters.cluster import Cluster
from harness.processes.eventually import eventually
from harness.processes.kubectl import Kubectl

MACHINES = {"controlplane", "node01", "node02"}


def test_c08_c09_controllers_are_chosen_in_its_file(style: str, cluster: Cluster, kubectl: Kubectl) -> None:
    """What stands in the file is what `ps` shows; a controller that is switched off does nothing, and goes on where it
    was when it is switched on.
    """
    component = "kube-controller-manager"
    options = control_plane.options(cluster, style, component)
    assert len(options) > 10
    line = control_plane.process(cluster, component)
    assert all(f" {option}" in line for option in options)

    def replicas(of: str) -> str:
        return kubectl.jsonpath("{.items[0].spec.replicas}", of)

    def pods() -> int:
        return len(kubectl("get", "pods", "--no-headers").splitlines())

    kubectl("create", "deployment", "web", "--image=nginx", "--replicas=1")
    kubectl("rollout", "status", "deployment/web", "--timeout=60s", timeout_s=70)
    with control_plane.edited(
        cluster, style, component, control_plane.with_flags(style, "--controllers=*,-replicaset-controller")
    ):
        assert "--controllers=*,-replicaset-controller" in control_plane.process(cluster, component)
        kubectl("scale", "deployment", "web", "--replicas=2")
        # The deployment controller is at work (its replica set wants two), the one of replica sets is not.
        eventually(lambda: replicas("replicasets"), lambda count: count == "2", 60)
        kubectl("create", "service", "clusterip", "a-moment", "--tcp=80")
        kubectl.wait("create", "endpointslice", "-l", "kubernetes.io/service-name=a-moment")
        assert pods() == 1
        # That one again, and the other one not: by the name it had before v1.28.
        control_plane.edit(cluster, style, component, "s/-replicaset-controller/-deployment/")
        assert "--controllers=*,-deployment" in control_plane.process(cluster, component)
        eventually(pods, lambda count: count == 2, 60)
        kubectl("scale", "deployment", "web", "--replicas=3")
        kubectl("delete", "service", "a-moment")
        kubectl.wait("delete", "endpointslice", "-l", "kubernetes.io/service-name=a-moment")
        assert replicas("replicasets") == "2"
    assert control_plane.process(cluster, component).split()[11:] == line.split()[11:]
    kubectl("rollout", "status", "deployment/web", "--timeout=60s", timeout_s=70)
    assert pods() == 3


@pytest.mark.style("systemd")  # the row is about the unit; the manifest's flags are S04's and S05's
@pytest.mark.logs("strict decoding error")
def test_s03_it_runs_as_a_service_and_reads_its_configuration(cluster: Cluster, kubectl: Kubectl) -> None:
    unit = cluster.typed("controlplane", "systemctl cat kube-scheduler")
    assert "--config=/etc/kubernetes/config/kube-scheduler.yaml" in unit
    assert "--v=2" in unit
    assert "Active: active (running)" in cluster.typed("controlplane", "systemctl status kube-scheduler")
    file, kept = "/etc/kubernetes/config/kube-scheduler.yaml", "/root/kube-scheduler.yaml"
    assert "kind: KubeSchedulerConfiguration" in cluster.typed("controlplane", f"cp {file} {kept}; cat {file}")
    image = ("--image=nginx", "--overrides", '{"spec": {"schedulerName": "second"}}')
    kubectl("run", "web", *image)
    try:
        # A second profile: nobody else takes care of pods that ask for it.
        cluster.typed(
            "controlplane",
            f"printf 'profiles:\\n- schedulerName: default-scheduler\\n- schedulerName: second\\n' >> {file}",
        )
        cluster.typed("controlplane", "systemctl restart kube-scheduler")
        kubectl.wait("condition=Ready", "pod/web", timeout_s=60)
        # written beside the binding, maybe later
        scheduled = ("get", "events", "--field-selector=involvedObject.name=web,reason=Scheduled")
        eventually(
            lambda: [event["reportingComponent"] for event in kubectl.json(*scheduled)["items"]],
            lambda by_whom: by_whom == ["second"],
        )
        # A word that no scheduler knows is refused by name.
        cluster.typed("controlplane", f"echo 'paralelism: 16' >> {file}; systemctl restart kube-scheduler")
        said = eventually(
            lambda: cluster.typed("controlplane", "journalctl -u kube-scheduler --no-pager -n 20"),
            lambda text: "paralelism" in text,
            what="a complaint",
        )
        assert 'unknown field "paralelism"' in said.replace("\\", "")
    finally:
        cluster.typed("controlplane", f"mv {kept} {file}; systemctl restart kube-scheduler")
        eventually(lambda: control_plane.is_up(cluster, "kube-scheduler"), timeout_s=40)


def test_s04_without_its_file_pods_wait(style: str, cluster: Cluster, kubectl: Kubectl) -> None:
    with control_plane.stopped(cluster, style, "kube-scheduler"):
        kubectl("create", "deployment", "web", "--image=nginx", "--replicas=2")
        kubectl.wait("create", "pod", "-l", "app=web")
        eventually(lambda: kubectl("get", "pods", "--no-headers").splitlines(), lambda lines: len(lines) == 2)
        assert {line.split()[2] for line in kubectl("get", "pods", "--no-headers").splitlines()} == {"Pending"}
    kubectl("rollout", "status", "deployment/web", "--timeout=60s", timeout_s=70)


@pytest.mark.parametrize(
    "component", ["etcd", "kube-apiserver", "kube-controller-manager", "kube-scheduler", "kubelet", "kube-proxy"]
)
def test_s05_ps_shows_each_with_its_flags(component: str, style: str, cluster: Cluster) -> None:
    """As typed, `ps -aux | grep NAME`: a process of its own on each machine where it belongs, whose flags are those of
    its file.
    """
    lines = {machine: control_plane.process(cluster, component, machine) for machine in sorted(MACHINES)}
    assert {machine for machine, line in lines.items() if line} == (
        MACHINES if component in ("kubelet", "kube-proxy") else {"controlplane"}
    )
    for machine, line in lines.items():
        if line:
            options = control_plane.options(cluster, style, component, machine)
            assert options
            assert all(f" {option}" in f"{line} " for option in options), line
