"""Limits of containers, pods and services hold, and the kernel's counts of them are shown, on machines that have
controllers.
"""

import json
import re
from pathlib import Path
from typing import Any

import pytest

from harness.clusters.cluster import Cluster
from harness.processes.eventually import eventually
from harness.processes.kubectl import Kubectl
from harness.session import judges

pytestmark = [pytest.mark.root, pytest.mark.style("kubeadm")]

GREEDY = "dd if=/dev/zero of=/dev/null bs=100M count=1"


@pytest.fixture(scope="module", autouse=True)
def controllers(cluster: Cluster) -> None:
    if json.loads(cluster.on("node01", "crictl", "info"))["info"]["config"]["enforcedLimits"] != [
        "cpu",
        "memory",
        "pids",
    ]:
        assert not Path("/sys/fs/cgroup/memory").exists() or not Path("/sys/fs/cgroup/unified").exists(), (
            "those of version 1 are always root's"
        )
        pytest.skip("this host hands no controllers down")


def pod(name: str, script: str, limits: dict[str, str], **spec: Any) -> dict[str, Any]:
    container = {"name": "main", "image": "debian", "command": ["sh", "-c", script], "resources": {"limits": limits}}
    whole = {
        "containers": [container],
        "nodeName": "node01",
        "restartPolicy": "Never",
        "terminationGracePeriodSeconds": 1,
        **spec,
    }
    return {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name}, "spec": whole}


def test_memory_ends_at_the_limit_also_for_an_exec_and_a_resize_moves_it(kubectl: Kubectl) -> None:
    kubectl.apply(pod("greedy", f"exec {GREEDY}", {"memory": "32Mi"}))
    kubectl.apply(pod("modest", "exec sleep 1000", {"memory": "32Mi"}))
    kubectl.wait("jsonpath={.status.containerStatuses[0].state.terminated.reason}=OOMKilled", "pod/greedy")
    kubectl.wait("condition=Ready", "pod/modest")
    assert kubectl.run("exec", "modest", "--", *GREEDY.split()).returncode == 137
    more = {"spec": {"containers": [{"name": "main", "resources": {"limits": {"memory": "200Mi"}}}]}}
    kubectl("patch", "pod", "modest", "--subresource=resize", "-p", json.dumps(more))
    eventually(lambda: kubectl.run("exec", "modest", "--", *GREEDY.split()).returncode == 0)


def own_limits(kubectl: Kubectl, name: str) -> list[str]:
    """The CPU weight, the CPU quota and the memory limit, as a process in the container reads them."""
    version_1 = "cat cpu/cpu.shares cpu/cpu.cfs_quota_us cpu/cpu.cfs_period_us memory/memory.limit_in_bytes"
    script = f"cd /sys/fs/cgroup; if [ -d memory ]; then {version_1}; else cat cpu.weight cpu.max memory.max; fi"
    return kubectl.exec(name, script).split()


def pod_limits(cluster: Cluster, kubectl: Kubectl, name: str) -> list[str]:
    """The same values of the pod's cgroup, as the node shows them."""
    uid = kubectl.jsonpath("{.metadata.uid}", "pod", name).replace("-", ".")
    version_1 = ("cpu.shares", "cpu.cfs_quota_us", "cpu.cfs_period_us", "memory.limit_in_bytes")
    files = " ".join([*version_1, "cpu.weight", "cpu.max", "memory.max"])
    search = f'find /sys/fs/cgroup -regex ".*pod{uid}[^/]*/$file" -exec cat {{}} +'
    return cluster.typed("node01", f"for file in {files}; do {search} 2>/dev/null; done; true").split()


def test_a_container_sees_its_own_cgroup_also_after_a_resize(cluster: Cluster, kubectl: Kubectl) -> None:
    is_version_2 = Path("/sys/fs/cgroup/cgroup.controllers").exists()
    kubectl.apply(pod("limited", "exec sleep 1000", {"memory": "256Mi", "cpu": "130m"}))
    kubectl.wait("condition=Ready", "pod/limited")
    assert own_limits(kubectl, "limited") == ["21" if is_version_2 else "133", "13000", "100000", str(256 << 20)]
    assert pod_limits(cluster, kubectl, "limited") == own_limits(kubectl, "limited")
    refusal = kubectl.exec("limited", "mkdir /sys/fs/cgroup/$(ls /sys/fs/cgroup | grep -x memory)/mine 2>&1 || true")
    assert "Read-only file system" in refusal
    more = {"memory": "300Mi", "cpu": "250m"}
    patch = {"spec": {"containers": [{"name": "main", "resources": {"limits": more, "requests": more}}]}}
    kubectl("patch", "pod", "limited", "--subresource=resize", "-p", json.dumps(patch))
    resized = ["35" if is_version_2 else "256", "25000", "100000", str(300 << 20)]
    eventually(lambda: own_limits(kubectl, "limited"), resized.__eq__)
    eventually(lambda: pod_limits(cluster, kubectl, "limited"), resized.__eq__)


@pytest.mark.needs("java")
def test_a_jvm_sizes_itself_by_the_limits_of_its_container(kubectl: Kubectl) -> None:
    # The JDK's links into /etc lead nowhere in the container, and this is the only one that it needs to start.
    home = Path(str(judges.find("java"))).resolve().parents[1]
    script = f"""
        cp -rs {home} /tmp/jdk; cp --remove-destination {home}/bin/java /tmp/jdk/bin
        cp --remove-destination {home}/lib/libjli.so /tmp/jdk/lib; rm /tmp/jdk/lib/jvm.cfg; echo '-server KNOWN' \
>/tmp/jdk/lib/jvm.cfg
        /tmp/jdk/bin/java -Xlog:gc+init -XX:+PrintFlagsFinal -version
    """
    jvm = pod("jvm", script, {"memory": "256Mi", "cpu": "1"})
    jvm["spec"]["containers"][0]["resources"]["requests"] = {"cpu": "10m"}
    kubectl.apply(jvm)
    kubectl.wait("jsonpath={.status.phase}=Succeeded", "pod/jvm")
    told = kubectl("logs", "jvm")
    (heap_bytes,) = re.findall(r" MaxHeapSize += (\d+)", told)
    assert int(heap_bytes) <= 128 << 20
    assert re.search(r"CPUs: \d+ total, 1 available", told)


def test_an_ordinary_container_creates_devices_but_opens_only_the_harmless_ones(kubectl: Kubectl) -> None:
    # 240 is a major number for local use, without a driver. An open that is let through fails differently.
    script = "mknod /dev/mine c 1 5; head -c3 /dev/mine | wc -c; mknod /dev/other c 240 200; ! cat /dev/other 2>&1"
    kubectl.apply(pod("devices", script, {}))
    kubectl.wait("jsonpath={.status.phase}=Succeeded", "pod/devices")
    assert kubectl("logs", "devices").splitlines() == ["3", "cat: /dev/other: Operation not permitted"]


@pytest.mark.needs("runc")
def test_a_privileged_container_runs_runc(kubectl: Kubectl) -> None:
    script = """
        set -e; test -e /dev/kmsg
        mkdir -p /tmp/bundle/rootfs/usr; cd /tmp/bundle; cp -P /bin /lib* rootfs; mount --rbind /usr rootfs/usr
        runc spec; sed -i 's/"terminal": true/"terminal": false/; s/"sh"/"hostname"/' config.json
        runc run inner
    """
    outer = pod("outer", script, {})
    outer["spec"]["containers"][0]["securityContext"] = {"privileged": True}
    kubectl.apply(outer)
    eventually(lambda: kubectl.jsonpath("{.status.phase}", "pod", "outer") in ("Succeeded", "Failed"))
    assert kubectl("logs", "outer") == "runc\n"


def test_execs_end_with_their_container_in_a_shared_pid_namespace(kubectl: Kubectl) -> None:
    shared = pod("shared", "mkfifo /tmp/end; read line </tmp/end", {}, shareProcessNamespace=True)
    shared["spec"]["containers"].append({"name": "stays", "image": "debian", "command": ["sleep", "1000"]})
    kubectl.apply(shared)
    kubectl.wait("condition=Ready", "pod/shared")
    ended = kubectl.run(
        "exec", "shared", "-c", "main", "--", "sh", "-c", "echo >/tmp/end; exec sleep 1000", timeout_s=30
    )
    assert ended.returncode == 137


def test_throttling_and_writes_are_counted_and_a_pods_group_goes_with_it(cluster: Cluster, kubectl: Kubectl) -> None:
    script = "dd if=/dev/zero of=/var/tmp/x bs=1M count=2 conv=fsync; while :; do :; done"
    kubectl.apply(pod("busy", script, {"cpu": "30m"}))

    def counted() -> dict[str, float]:
        text = kubectl("get", "--raw", "/api/v1/nodes/node01/proxy/metrics/cadvisor")
        return {
            name: float(value)
            for name, value in re.findall(r'^container_(\w+)_total{.*pod="busy"} (\S+)', text, re.MULTILINE)
        }

    is_on_disk = cluster.on("node01", "stat", "-f", "-c%T", "/") != "tmpfs\n"
    seen = eventually(
        counted,
        lambda seen: (
            seen.get("cpu_cfs_throttled_seconds") and seen.get("fs_writes_bytes", -1) >= is_on_disk * (2 << 20)
        ),
    )
    assert seen["cpu_cfs_periods"] >= seen["cpu_cfs_throttled_periods"] > 0
    assert "network_receive_bytes" in seen
    groups = f"find /sys/fs/cgroup -name '*pod{kubectl.jsonpath('{.metadata.uid}', 'pod', 'busy')[:8]}*' || true"
    assert "kubepods" in cluster.typed("node01", groups)
    kubectl("delete", "pod", "busy")
    eventually(lambda: not cluster.typed("node01", groups))
    metrics = kubectl("get", "--raw", "/api/v1/nodes/node01/proxy/metrics")
    assert {"create", "destroy"} <= set(
        re.findall(r'kubelet_cgroup_manager_duration_seconds_count{operation_type="(\w+)"', metrics)
    )


def test_set_property_limits_a_service_that_runs_and_its_next_start(cluster: Cluster) -> None:
    unit = f"[Service]\nExecStart=sh -c 'read go < /run/greedy.go; exec {GREEDY}'"
    cluster.typed(
        "node01", f'mkfifo /run/greedy.go; echo "{unit}" > /etc/systemd/system/greedy.service; systemctl start greedy'
    )

    def end() -> str:
        cluster.typed("node01", "systemctl start greedy; echo > /run/greedy.go")
        return eventually(
            lambda: cluster.typed("node01", "systemctl is-active greedy || true").strip(),
            ("failed", "inactive").__contains__,
        )

    try:
        assert cluster.typed("node01", "systemctl set-property greedy MemoryMax=30M CPUQuota=50% TasksMax=10") == ""
        shown = cluster.typed("node01", "systemctl show greedy -p MemoryMax,CPUQuotaPerSecUSec,TasksMax")
        assert sorted(shown.split()) == ["CPUQuotaPerSecUSec=500ms", f"MemoryMax={30 << 20}", "TasksMax=10"]
        assert [end(), end()] == ["failed", "failed"]
        cluster.typed("node01", "systemctl set-property --runtime greedy MemoryMax=infinity")
        assert end() == "inactive"
        assert "Failed to parse CPUQuota=half" in cluster.refused(
            "node01", "systemctl set-property greedy CPUQuota=half"
        )
    finally:
        removed = cluster.typed(
            "node01",
            "systemctl stop greedy; rm /run/greedy.go /etc/systemd/system/greedy.service; systemctl revert greedy",
        )
    assert 'Removed "/etc/systemd/system.control/greedy.service.d/50-MemoryMax.conf"' in removed


def test_a_component_is_killed_at_a_limit_that_a_stand_in_may_exceed_with_a_warning(kubectl: Kubectl) -> None:
    """The limit is too low even for the start. At a few MiB, the kill may come before or after the start."""
    image = kubectl.jsonpath("{..image}", "deployment", "coredns", "--namespace=kube-system")
    kubectl("create", "configmap", "corefile", "--from-literal=Corefile=.:5353 {\n whoami\n}")
    dns = {
        "name": "dns",
        "image": image,
        "args": ["-conf", "/etc/coredns/Corefile"],
        "resources": {"limits": {"memory": "512Ki"}},
        "volumeMounts": [{"name": "corefile", "mountPath": "/etc/coredns"}],
    }
    volume = {"name": "corefile", "configMap": {"name": "corefile"}}
    kubectl.apply(pod("dns", "", {}, containers=[dns], volumes=[volume]))
    stand_in = pod("stand-in", "exec sleep 1000", {"memory": "4Mi"})
    stand_in["spec"]["containers"][0]["image"] = "busybox"
    kubectl.apply(stand_in)

    kubectl.wait("jsonpath={.status.containerStatuses[0].state.terminated.reason}=StartError", "pod/dns")
    assert kubectl.jsonpath("{..terminated.message}", "pod/dns").endswith(
        "unable to start container process: container init was OOM-killed (memory limit too low?): unknown"
    )
    kubectl.wait("condition=Ready", "pod/stand-in")
    assert own_limits(kubectl, "stand-in")[-1] == str(48 << 20)
    warning = "The memory limit of 4Mi is raised to 48Mi"
    eventually(lambda: kubectl("events", "--for=pod/stand-in", "--types=Warning"), lambda told: warning in told)


@pytest.mark.skipif(not Path("/dev/fuse").exists(), reason="this computer has no FUSE")
def test_a_kill_for_memory_is_in_the_kernel_log_of_its_machine_alone(cluster: Cluster) -> None:
    def log_after_kill() -> str:
        """The kernel limits how many kills it describes, so other tests' kills may hide one of ours."""
        glutton = GREEDY.replace("dd", "/run/glutton")
        return cluster.typed("node01", f"systemd-run -q --wait --collect -p MemoryMax=30M {glutton}; dmesg")

    cluster.typed("node01", "cp $(command -v dd) /run/glutton")
    try:
        eventually(log_after_kill, lambda log: re.search(r"Killed process \d+ \(glutton\) total-vm:", log))
    finally:
        cluster.typed("node01", "rm /run/glutton")
    eventually(lambda: "(glutton) total-vm:" in cluster.typed("node01", "journalctl -k -p err"))
    assert "glutton" not in cluster.typed("controlplane", "dmesg")
