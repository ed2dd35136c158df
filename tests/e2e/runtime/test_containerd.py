"""`--runtime containerd`: the tests of pods, logs, exec, probes and volumes once more, on Debian's containerd and runc;
then upstream's own node programs.
"""

import json
import os
import shutil
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from e2e.controllers import test_workloads as workloads
from e2e.kubelet import test_volumes as volumes
from harness.checks import own_boot
from harness.clusters.cluster import Cluster
from harness.images import debian_images, oci_images, registries
from harness.processes.eventually import eventually
from harness.processes.kubectl import Kubectl
from harness.processes.ports import free_port
from harness.session import judges

pytestmark = [
    pytest.mark.root,
    pytest.mark.needs("ctr", "runc", "iptables-restore", "/usr/lib/cni/ptp"),
]


@pytest.fixture(scope="module")
def cluster(new_cluster: Callable[..., Cluster]) -> Iterator[Cluster]:
    made = new_cluster("containerd")
    made.up("--runtime=containerd", "--kubernetes-version=v1.34.3", f"--host-ports={free_port()}")
    pid = made.status()["pid"]
    yield made
    made.remove()
    # Unlike rglob, os.walk passes over the cgroups that other clusters remove meanwhile.
    assert not [parent for parent, names, _ in os.walk("/sys/fs/cgroup") if f"kubette-containerd-{pid}" in names]


storage_class = volumes.storage_class
test_pods = workloads.test_a_deployment_runs_on_both_workers_each_pod_with_its_own_address
test_logs = workloads.test_logs_and_logs_follow
test_exec = workloads.test_exec_with_input_and_exit_code
test_exec_by_an_older_kubectl = workloads.test_exec_and_logs_by_an_older_kubectl
test_port_forward = workloads.test_port_forward
test_cp = workloads.test_cp_both_ways
test_configuration = workloads.test_configuration_reaches_the_container
test_probes = workloads.test_probes_restart_what_does_not_live_and_hide_what_is_not_ready
test_volumes = volumes.test_a_pod_goes_where_its_data_is_and_finds_it_again


def test_containers_are_containerds_and_lie_in_the_groups_that_the_kubelet_names(
    cluster: Cluster, kubectl: Kubectl
) -> None:
    greedy = workloads.pod(
        "greedy",
        command=["sh", "-c", "exec dd if=/dev/zero of=/dev/null bs=200M count=1"],
        restartPolicy="Never",
        nodeName="node01",
    )
    greedy["spec"]["containers"][0]["resources"] = {"limits": {"memory": "32Mi"}}
    kubectl.apply(greedy)
    kubectl.wait("jsonpath={.status.containerStatuses[0].state.terminated.exitCode}=137", "pod/greedy")
    eventually(lambda: kubectl("get", "events", "--field-selector=reason=StandInImage"), lambda text: "greedy" in text)
    seen = kubectl.json("get", "pod", "greedy")
    container = seen["status"]["containerStatuses"][0]["containerID"].removeprefix("containerd://")
    assert f"/kubepods/burstable/pod{seen['metadata']['uid']}/{container}" in cluster.typed(
        "node01", f"ctr -n k8s.io containers info {container}"
    )


def test_the_kubelet_tells_what_containerds_containers_use(cluster: Cluster) -> None:
    node = "/api/v1/nodes/controlplane/proxy"
    (etcd,) = [
        pod
        for pod in json.loads(cluster.kubectl("get", "--raw", f"{node}/stats/summary"))["pods"]
        if pod["podRef"]["name"].startswith("etcd")
    ]
    assert etcd["memory"]["workingSetBytes"] > 1 << 20
    assert 'container_fs_writes_bytes_total{container="etcd"' in cluster.kubectl(
        "get", "--raw", f"{node}/metrics/cadvisor"
    )


@pytest.mark.needs("skopeo", "docker-registry")
def test_images_come_from_an_archive_and_from_a_registry_of_the_host(
    cluster: Cluster, kubectl: Kubectl, tmp_path: Path
) -> None:
    (port,) = cluster.status()["hostPorts"]
    layout = oci_images.Layout(tmp_path / "layout")
    oci_images.skopeo("copy", debian_images.app(layout, "loaded"), f"oci-archive:{tmp_path}/app.tar")
    assert cluster("load", f"{tmp_path}/app.tar", "--tag=app:dev") == "Loaded image: docker.io/library/app:dev\n"
    with registries.registry(tmp_path, f"127.0.0.1:{port}") as address:
        registries.push(debian_images.app(layout, "pulled"), f"{address}/app")
        for name, image in (("loaded", "app:dev"), ("pulled", f"localhost:{port}/app")):
            kubectl("run", name, f"--image={image}", "--restart=Never")
            kubectl.wait("jsonpath={.status.phase}=Succeeded", f"pod/{name}")
            assert kubectl("logs", name) == f"{name}\n"


def test_a_container_and_its_commands_run_without_the_capabilities_that_the_machine_withholds(kubectl: Kubectl) -> None:
    pod = workloads.pod("exporter", command=["sleep", "1000"], terminationGracePeriodSeconds=0)
    wanted = {"drop": ["ALL"], "add": ["SYS_TIME", "SYS_MODULE", "NET_ADMIN"]}
    pod["spec"]["containers"][0]["securityContext"] = {"capabilities": wanted}
    kubectl.apply(pod)
    kubectl.wait("condition=Ready", "pod/exporter")
    masks = kubectl.exec("exporter", "grep -h CapEff /proc/1/status /proc/self/status")
    assert masks.split()[1::2] == ["0000000000001000"] * 2


def test_a_privileged_container_may_change_only_the_settings_of_its_own_namespaces(kubectl: Kubectl) -> None:
    pod = workloads.pod("tuner", command=["sleep", "1000"], terminationGracePeriodSeconds=0)
    pod["spec"]["containers"][0]["securityContext"] = {"privileged": True}
    kubectl.apply(pod)
    kubectl.wait("condition=Ready", "pod/tuner")
    kubectl.exec("tuner", "test -w /proc/sys/net/ipv4/ip_forward")
    kubectl.exec("tuner", "! test -w /proc/sys/vm/swappiness && ! test -w /sys/class/mem/null/uevent")


def test_a_machine_and_its_pods_show_the_new_boot(cluster: Cluster) -> None:
    own_boot.check_reboot(cluster, "node02", "kill")


@pytest.mark.long
def test_a_machine_that_lost_its_power_runs_its_pods_again(cluster: Cluster, kubectl: Kubectl) -> None:
    kubectl.apply(workloads.pod("web", "nginx", nodeName="node01"))
    kubectl.wait("condition=Ready", "pod/web")
    cluster("machine", "kill", "node01")
    cluster("machine", "start", "node01")
    kubectl.wait("jsonpath={.status.containerStatuses[0].restartCount}=1", "pod/web", timeout_s=120)
    assert "Welcome" in eventually(
        lambda: cluster.on("controlplane", "curl", "-sSm5", kubectl.jsonpath("{.status.podIP}", "pod", "web"))
    )


@pytest.mark.needs("kubelet", "kube-proxy")
def test_upstreams_kubelet_and_kube_proxy_join_and_serve(cluster: Cluster, kubectl: Kubectl) -> None:
    """The last one: node02 stays theirs."""
    settings = [
        Path("/proc/sys", name) for name in ("vm/overcommit_memory", "kernel/panic", "net/netfilter/nf_conntrack_max")
    ]
    before = [path.read_text() for path in settings]
    for name in ("kubelet", "kube-proxy"):
        shutil.copy(str(judges.find(name)), cluster.home / cluster.name / "machines/node02/opt")
    system = cluster.kubectl.in_namespace("kube-system")
    pod = {
        "volumes": [{"name": "upstream", "hostPath": {"path": "/opt/kube-proxy"}}],
        "containers": [
            {"name": "kube-proxy", "volumeMounts": [{"name": "upstream", "mountPath": "/usr/local/bin/kube-proxy"}]}
        ],
    }
    patch = {"spec": {"updateStrategy": {"type": "OnDelete", "rollingUpdate": None}, "template": {"spec": pod}}}
    system("patch", "daemonset/kube-proxy", "--patch", json.dumps(patch))
    cluster.typed("node02", "kubeadm reset --force && rm /etc/cni/net.d/*")  # it will get another pod network
    kubectl("delete", "node", "node02")
    system("delete", "pods", "--field-selector=spec.nodeName=node02", "--force")
    cluster("machine", "reboot", "node02")  # without the rules of our kube-proxy
    join = cluster.on("controlplane", "kubeadm", "token", "create", "--print-join-command")
    cluster.typed("node02", f"systemctl start containerd && mount --bind /opt/kubelet /usr/bin/kubelet && {join}")
    kubectl.apply(workloads.pod("web", "nginx", nodeName="node01"))
    kubectl("expose", "pod", "web", "--port=80")
    kubectl.apply(
        workloads.pod(
            "client",
            command=["sh", "-c", "echo begun; exec sleep 1000"],
            nodeSelector={"kubernetes.io/hostname": "node02"},
        )
    )
    kubectl.wait("condition=Ready", "pod/client", timeout_s=180)
    eventually(
        lambda: cluster.typed("node02", "crictl logs $(crictl ps -alq --name kube-proxy)"),
        lambda log: "proxier.go" in log,
    )
    assert "Welcome" in eventually(lambda: kubectl("exec", "client", "--", "curl", "-sSm5", "web"), timeout_s=120)
    assert kubectl("logs", "client") == "begun\n"
    assert "kubelet_node_status.go" in cluster.on("node02", "journalctl", "--unit=kubelet")
    assert [path.read_text() for path in settings] == before
