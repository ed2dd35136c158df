"""Each kind of fault, judged by what programs on the machines meet.

The control plane is left alone here: `test_ha` and `test_rootless` hurt theirs.
"""

import json
import os
import signal
from collections.abc import Iterator

import psutil
import pytest

from harness.clusters.cluster import Cluster
from harness.processes.eventually import eventually
from harness.processes.kubectl import Kubectl
from kubette.cluster import fault_journal
from kubette.machines import layout
from kubette.tools.chaos.api import Chaos, ChaosError

pytestmark = [pytest.mark.style("kubeadm"), pytest.mark.needs("curl")]

NODE01, NODE02 = "192.168.56.12", "192.168.56.13"


@pytest.fixture
def chaos(cluster: Cluster) -> Iterator[Chaos]:
    made = Chaos(layout.Layout(cluster.home / cluster.name))
    yield made
    made.heal()


def start(kubectl: Kubectl, **nodes: str) -> dict[str, str]:
    """Web servers by name, on these nodes; returns their addresses."""
    for name, node in nodes.items():
        spec = {"nodeName": node, "containers": [{"name": name, "image": "nginx"}]}
        kubectl.apply({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name}, "spec": spec})
    for name in nodes:
        kubectl.wait("condition=Ready", f"pod/{name}")
    return {name: kubectl.jsonpath("{.status.podIP}", "pod", name) for name in nodes}


def curl(cluster: Cluster, machine: str, url: str, patience_s: float = 30) -> int:
    return cluster.run("ssh", machine, "--", "curl", "-sk", "-m", str(patience_s), url).returncode


def datagrams_received(cluster: Cluster, machine: str) -> int:
    """Those for ports at which nobody listens."""
    return int(cluster.on(machine, "grep", "^Udp:", "/proc/net/snmp").splitlines()[1].split()[2])


def test_a_partition_parts_the_machines_and_their_pods_and_nobody_else(
    cluster: Cluster, kubectl: Kubectl, chaos: Chaos
) -> None:
    far = start(kubectl, near="node01", far="node02")["far"]

    def from_pod(patience_s: float = 5) -> int:
        return kubectl.run("exec", "near", "--", "curl", "-s", "-m", str(patience_s), far).returncode

    eventually(from_pod, lambda code: code == 0)
    with chaos.partition("w1", "w2") as fault:
        assert from_pod(0.3) == curl(cluster, "node02", f"https://{NODE01}:10250", 0.3) == 28
        assert curl(cluster, "controlplane", far) == 0
        with pytest.raises(ChaosError, match="partition did not hit: that traffic is already blocked"):
            chaos.partition("w2", "w1")
        (listed,) = json.loads(cluster("chaos", "list", "-o", "json"))
        assert (listed["id"], listed["machines"], listed["peers"]) == (fault.id, ["node01"], ["node02"])
        assert "is in force: kubette chaos partition w1 / w2" in cluster("status")
    assert from_pod() == 0
    assert [line["event"] for line in fault_journal.read(chaos.cluster_dir)[-2:]] == ["hit", "healed"]


def test_a_partition_of_one_way_lets_the_other_pass(cluster: Cluster, chaos: Chaos) -> None:
    with chaos.partition("w1", "w2", one_way=True):
        before = {name: datagrams_received(cluster, name) for name in ("node01", "node02")}
        cluster.on("node01", f"echo > /dev/udp/{NODE02}/9")
        cluster.on("node02", f"echo > /dev/udp/{NODE01}/9")
        eventually(lambda: datagrams_received(cluster, "node01"), lambda count: count > before["node01"])
        assert datagrams_received(cluster, "node02") == before["node02"]


def test_a_bad_link_delays_corrupts_and_resets_real_connections(cluster: Cluster, chaos: Chaos) -> None:
    kubelet = f"https://{NODE02}:10250"
    with chaos.link("w1", "w2", delay=0.1, reorder=0.2, duplicate=0.2):
        assert float(cluster.on("node01", "curl", "-sk", "-o", "/dev/null", "-w", "%{time_connect}", kubelet)) >= 0.2
        with pytest.raises(ChaosError, match="already has a fault"):
            chaos.link("w2", loss=0.1)
    with chaos.link("w1", "w2", reset=1):
        assert "reset by peer" in cluster.refused("node01", f"curl -sSk {kubelet}")
    with chaos.link("w1", "w2", corrupt=1):
        assert curl(cluster, "node01", kubelet, 1) != 0
    assert curl(cluster, "node01", kubelet) == 0


def test_healing_a_kill_takes_the_back_off_away_and_keeps_the_count(
    cluster: Cluster, kubectl: Kubectl, chaos: Chaos
) -> None:
    start(kubectl, victim="node01")
    for _ in range(3):
        with chaos.kill("pod/victim", namespace=kubectl.namespace) as fault:
            assert fault.machine == "node01"
    assert [
        line.count("Running") for line in cluster.on("node01", "crictl", "ps", "-a", "--name=victim").splitlines()[1:]
    ] == [1]
    eventually(
        lambda: kubectl.jsonpath("{.status.containerStatuses[0].restartCount}", "pod", "victim"),
        lambda count: count == "3",
    )


def state(cluster: Cluster, machine: str, program: str) -> str:
    return cluster.on(machine, "ps", "-o", "state=", "-C", program).strip()


def test_a_service_is_paused_resumed_and_restarted(cluster: Cluster, kubectl: Kubectl, chaos: Chaos) -> None:
    start(kubectl, orphan="node02")
    with pytest.raises(ChaosError, match="kubelet runs on controlplane, node01, node02: name a machine"):
        chaos.pause("kubelet")
    with pytest.raises(ChaosError, match="kill did not hit: etcd does not run on node01"):
        chaos.kill("etcd", machine="w1")
    cluster("chaos", "pause", "kubelet", "w2")
    assert state(cluster, "node02", "kubelet") == "T"
    chaos.kill("pod/orphan", namespace=kubectl.namespace).heal()  # it cannot come back yet
    assert "orphan" not in cluster.on("node02", "crictl", "ps")
    cluster("chaos", "resume", "kubelet")
    assert "orphan" in cluster.on("node02", "crictl", "ps")
    assert state(cluster, "node02", "kubelet") != "T"
    before = cluster.on("node02", "pgrep", "-x", "kubelet")
    chaos.restart("kubelet", machine="w2")
    assert cluster.on("node02", "pgrep", "-x", "kubelet") != before
    assert chaos.in_force() == []


def test_limits_hold_and_are_lifted(cluster: Cluster, kubectl: Kubectl, chaos: Chaos) -> None:
    start(kubectl, web="node02")
    where = {"component": "pod/web", "namespace": kubectl.namespace}

    def descriptors() -> str:
        return kubectl.exec("web", "grep 'open files' /proc/1/limits").split()[3]

    before = descriptors()
    with chaos.limit(**where, descriptors=20, cpu=0.1):
        assert descriptors() == "20"
        eventually(lambda: kubectl.exec("web", "cat /proc/1/stat").split()[2], lambda letter: letter == "T")
    assert descriptors() == before
    assert kubectl.exec("web", "cat /proc/1/stat").split()[2] != "T"
    with chaos.limit(**where, memory="1Ki"):
        eventually(
            lambda: kubectl.jsonpath("{.status.containerStatuses[0].lastState.terminated.exitCode}", "pod", "web"),
            lambda code: code == "137",
        )


@pytest.mark.parametrize(
    ("mode", "refused", "said", "works"),
    [
        ("full", "echo more >> old", "No space left on device", "df . | grep 100% && rm old"),
        ("read-only", "rm old", "Read-only file system", "cat old"),
        ("fsync-fails", "sync old", "Input/output error", "echo more >> old"),
    ],
)
def test_a_bad_disk_is_bad_for_a_shell(
    cluster: Cluster, chaos: Chaos, mode: str, refused: str, said: str, works: str
) -> None:
    cluster.on("node02", "mkdir -p /srv/bad && echo some > /srv/bad/old")
    with chaos.disk("w2", mode, path="/srv/bad"):
        assert said in cluster.refused("node02", f"cd /srv/bad && {refused}")
        cluster.typed("node02", f"cd /srv/bad && {works} && echo elsewhere > ../good && sync ../good")
    cluster.typed("node02", "cd /srv && echo again > bad/old && sync bad/old && rm -r bad good")


def test_a_slow_disk_holds_a_sync_back(cluster: Cluster, chaos: Chaos) -> None:
    with chaos.disk("w2", "slow", delay=0.3, path="/etc"):
        assert float(cluster.typed("node02", "TIMEFORMAT=%R; time sync /etc/hostname")) >= 0.3


def test_a_clock_is_wrong_on_one_machine_until_the_time_is_up(cluster: Cluster, chaos: Chaos) -> None:
    def minutes_ahead() -> int:
        return round((int(cluster.on("node02", "date", "+%s")) - int(cluster.on("node01", "date", "+%s"))) / 60)

    with chaos.clock("+2m", machine="w2"):
        assert minutes_ahead() == 2
    chaos.clock(-60, machine="w2", for_=0.1)
    eventually(chaos.in_force, lambda faults: not faults)
    assert minutes_ahead() == 0


def test_what_a_killed_daemon_left_is_healed_by_the_next(cluster: Cluster, chaos: Chaos) -> None:
    chaos.pause("kube-proxy", machine="w2")
    chaos.link("w1", "w2", delay="1ms")
    lock = str(fault_journal.daemon_lock(chaos.cluster_dir))
    (daemon,) = [
        each
        for each in psutil.process_iter(["open_files"])
        if lock in [file.path for file in each.info["open_files"] or ()]
    ]
    os.kill(daemon.pid, signal.SIGKILL)
    fault_journal.wait_for_daemon(chaos.cluster_dir)
    assert cluster("chaos", "heal").count("healed: its daemon was killed") == 2
    assert state(cluster, "node02", "kube-proxy") != "T"
    assert curl(cluster, "node01", f"https://{NODE02}:10250") == 0
