"""Faults between pods, judged by what programs in those pods meet."""

import json
import re
import subprocess
from pathlib import Path

import pytest

from harness.faults import frame_station
from harness.processes.eventually import eventually
from kubette.machines import layout
from kubette.tools.chaos.api import Chaos, ChaosError

pytestmark = [pytest.mark.style("kubeadm"), pytest.mark.needs("curl")]

TIMED_OUT = 28
UNRESOLVED = 6


@pytest.fixture
def chaos(cluster):
    made = Chaos(layout.Layout(cluster.home / cluster.name))
    yield made
    made.heal()


def pod(name, node, app, *command):
    container = {"name": "main", "image": "nginx"}
    if command:
        container["command"] = command
    else:
        container["readinessProbe"] = {"httpGet": {"port": 80}, "periodSeconds": 1, "failureThreshold": 1}
    spec = {"nodeName": node, "containers": [container], "restartPolicy": "Never" if command else "Always"}
    spec["terminationGracePeriodSeconds"] = 0
    return {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name, "labels": {"app": app}}, "spec": spec}


class Shop:
    """A client and a bystander on node01, and a Service with one server on each node."""

    def __init__(self, kubectl):
        self._kubectl = kubectl
        places = {"client": "node01", "bystander": "node01", "db-0": "node01", "db-1": "node02"}
        for name, node in places.items():
            kubectl.apply(pod(name, node, name.partition("-")[0]))
        kubectl("create", "service", "clusterip", "db", "--tcp=80")
        for name in places:
            kubectl.wait("condition=Ready", f"pod/{name}")
        self.addresses = {name: kubectl.jsonpath("{.status.podIP}", "pod", name) for name in places}
        self.addresses["service"] = kubectl.jsonpath("{.spec.clusterIP}", "service", "db")
        eventually(lambda: self.curl("client", "db"), lambda code: code == 0)

    def _curl(self, sender, receiver, *flags):
        return self._kubectl.run("exec", sender, "--", "curl", "-s", *flags, self.addresses.get(receiver, receiver))

    def curl(self, sender, receiver, patience_s=10):
        return self._curl(sender, receiver, "-m", str(patience_s)).returncode

    def is_cut(self, sender, receiver):
        return self.curl(sender, receiver, 0.5) == TIMED_OUT

    def connect_s(self, sender, receiver):
        return float(self._curl(sender, receiver, "-o", "/dev/null", "-w", "%{time_connect}").stdout)

    def first_request(self, name, app, receiver):
        """Start a pod that sends a request as soon as it can, and return curl's exit code."""
        url = self.addresses.get(receiver, receiver)
        self._kubectl.apply(pod(name, "node02", app, "curl", "-s", "-m", "3", url))
        path = "{.status.containerStatuses[0].state.terminated.exitCode}"
        return int(eventually(lambda: self._kubectl.jsonpath(path, "pod", name), bool))


def test_a_partition_cuts_chosen_pods_off_also_through_a_service_and_from_their_first_packet(kubectl, chaos):
    shop = Shop(kubectl)
    where = {"namespace": kubectl.namespace}
    with chaos.partition("app=client", "service/db", **where):
        assert all(shop.is_cut("client", receiver) for receiver in ("db-0", "db-1", "service"))
        assert shop.is_cut("db-1", "client")
        assert shop.curl("bystander", "service") == shop.curl("client", "bystander") == shop.curl("db-0", "db-1") == 0
        assert shop.first_request("late", "client", "service") == TIMED_OUT
        assert shop.first_request("innocent", "other", "service") == 0
        kubectl("label", "pod", "client", "app=former", "--overwrite")
        eventually(lambda: shop.curl("client", "service", 1), lambda code: code == 0)
    with chaos.partition("pod/db-0", **where):
        assert shop.is_cut("bystander", "db-0")
        assert shop.is_cut("db-0", "192.168.56.12:10250")
        assert kubectl.jsonpath("{.status.containerStatuses[0].ready}", "pod", "db-0") == "true"
    assert shop.curl("bystander", "db-0") == 0
    with pytest.raises(ChaosError, match=f'no pod of app=typo runs in namespace "{kubectl.namespace}"'):
        chaos.partition("app=typo", "app=db", **where)

    policy = {"podSelector": {}, "ingress": [{"ports": [{"port": 80}]}]}
    kubectl.apply(
        {"apiVersion": "networking.k8s.io/v1", "kind": "NetworkPolicy", "metadata": {"name": "web"}, "spec": policy}
    )
    eventually(lambda: shop.is_cut("db-0", f"{shop.addresses['db-1']}:81"), bool)
    with chaos.partition("app=db", "app=db", **where) as fault:
        assert fault.proof == "db-0 and db-1 can no longer reach each other"
        assert shop.is_cut("db-0", "db-1")
    with chaos.link("pod/db-0", "pod/db-1", delay=0.1, reset=1, **where) as fault:
        assert "test packets from db-1 to db-0, the median took" in fault.proof
        assert fault.proof.endswith("a test connection from db-0 to db-1 was reset")
    assert shop.curl("db-0", "db-1") == 0


def test_a_link_a_lookup_and_a_signal_reach_only_the_chosen_pods(cluster, kubectl, chaos):
    shop = Shop(kubectl)
    where = {"namespace": kubectl.namespace}
    with chaos.link("app=client", "service/db", delay=0.3, **where):
        # Both directions are delayed, and neither twice.
        assert all(0.6 <= shop.connect_s("client", receiver) < 0.9 for receiver in ("db-0", "db-1", "service"))
        assert shop.connect_s("bystander", "service") < 0.3
    with chaos.link("app=client", "app=db", reset=1, **where):
        assert shop.curl("client", "db-1") not in (0, TIMED_OUT)
    assert shop.connect_s("client", "service") < 0.3
    with chaos.link("pod/db-0", loss=1, **where):
        assert shop.is_cut("db-0", "192.168.56.12:10250")
        assert float(cluster.on("node01", "curl", "-so/dev/null", "-w%{time_total}", shop.addresses["db-0"])) < 10
    assert "wire" not in cluster.on("node01", "ls", "/sys/class/net")
    assert "clsact" not in cluster.on("node01", "tc", "qdisc")

    with chaos.dns("app=client", "fail", **where):
        assert shop.curl("client", "db") == shop.first_request("late", "client", "db") == UNRESOLVED
        assert shop.curl("client", "service") == shop.curl("bystander", "db") == 0
    with chaos.dns("app=client", "hang", **where):
        assert shop.is_cut("client", "db")
    assert shop.curl("client", "db") == 0

    with chaos.pause("app=db", **where) as fault:
        assert fault.machines == ("node01", "node02")
    with chaos.kill("service/db", **where):
        pass
    restarts = "{.items[*].status.containerStatuses[0].restartCount}"
    eventually(
        lambda: kubectl.jsonpath(restarts, "pods", "-l", "app in (db,bystander)"), lambda found: found == "0 1 1"
    )


def test_a_partition_between_machines_outlasts_a_reboot_and_a_link_reaches_the_gateway(cluster, chaos):
    def ping_s(address):
        url = f"https://{address}:6443"
        return float(cluster.on("node02", "curl", "-sk", "-o", "/dev/null", "-w", "%{time_connect}", url))

    with chaos.partition("w2", "w1"):
        chaos.restart("w2")
        assert cluster.run("ssh", "node02", "--", "curl", "-m", "1", "192.168.56.12:10250").returncode == TIMED_OUT
    with chaos.link("w2", "gateway", delay=0.3):
        assert 0.6 <= ping_s("192.168.56.10") < 0.9
        assert ping_s("192.168.56.11") < 0.3


def test_the_list_says_when_a_fault_has_stopped_holding(cluster, kubectl, chaos):
    def lapses():
        faults = json.loads(cluster("chaos", "list", "-o", "json"))
        return [fault["proof"] for fault in faults if fault["event"] == "lapsed"]

    shop = Shop(kubectl)
    where = {"namespace": kubectl.namespace}
    with chaos.partition("app=client", "app=db", **where):
        cluster.typed("node01", "nft delete table $(nft list tables | grep -o 'inet kubette-chaos.*')")
        eventually(lambda: shop.is_cut("client", "db-0"))
        assert lapses() == []
        kubectl("label", "pod", "client", "app=former", "--overwrite")
        assert eventually(lapses) == ["there is no pod of app=client at the moment"]
        kubectl("label", "pod", "client", "app=client", "--overwrite")
        eventually(lambda: not lapses())
    with chaos.pause("pod/db-1", **where) as fault:
        pid = re.search(r"pid (\d+)", fault.proof)[1]
        cluster.on("node02", "kill", "-CONT", pid)
        assert lapses() == [f"something else has continued nginx (pid {pid}) on node02"]


_RESOLVER = """
import socket, sys
server = next(line.split()[1] for line in open("/etc/resolv.conf") if line.startswith("nameserver"))
query = b"\\0\\1\\1\\0\\0\\1" + bytes(6) + b"\\12kubernetes\\7default\\3svc\\7cluster\\5local\\0\\0\\1\\0\\1"
sockets = {}
for line in sys.stdin:
    name = line.strip()
    is_tcp = name.startswith("tcp")
    if name not in sockets:
        sockets[name] = socket.socket(type=socket.SOCK_STREAM if is_tcp else socket.SOCK_DGRAM)
        sockets[name].settimeout(20)
        sockets[name].connect((server, 53))
    try:
        sockets[name].send(len(query).to_bytes(2, "big") * is_tcp + query)
        response = sockets[name].recv(999)[2 * is_tcp :]
        print({0: "answered", 2: "SERVFAIL"}[response[3] & 15] if response else "closed", flush=True)
    except ConnectionError:
        print("closed", flush=True)
"""


def test_failing_lookups_reach_open_sockets_and_tcp_and_end_for_all_of_them(cluster, kubectl, chaos):
    kubectl("run", "resolver", "--image=python", "--labels=app=resolver", "--command", "--", "sleep", "999")
    kubectl.wait("condition=Ready", "pod/resolver")
    command = kubectl.command("exec", "-i", "resolver", "--", "python3", "-c", _RESOLVER)
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
    with subprocess.Popen(command, text=True, env=cluster.environment, **pipes) as resolver:

        def ask(*sockets):
            print(*sockets, sep="\n", file=resolver.stdin, flush=True)
            return [resolver.stdout.readline().strip() for _ in sockets]

        assert ask("udp-before", "tcp-before") == ["answered", "answered"]
        with chaos.dns("app=resolver", "fail", namespace=kubectl.namespace):
            assert ask("udp-before", "udp-during", "tcp-during") == ["SERVFAIL"] * 3
            assert ask("tcp-before") == ["closed"]
        assert ask("udp-before", "udp-during", "tcp-after", "tcp-during") == ["answered"] * 3 + ["closed"]


@pytest.mark.needs("ip")
def test_a_fault_on_pods_holds_for_direct_frames_and_for_added_addresses(cluster, kubectl, chaos):
    station = ("python3", "-c", Path(frame_station.__file__).read_text())
    for name in ("sender", "receiver", "third"):
        made = pod(name, "node01", name, *station, "listen")
        made["spec"]["containers"][0] |= {"image": "python", "securityContext": {"privileged": True}}
        kubectl.apply(made)
    for name in ("sender", "receiver", "third"):
        eventually(lambda name=name: kubectl.run("logs", name).stdout, lambda text: "listening" in text)
    where = {"namespace": kubectl.jsonpath("{.metadata.namespace}", "pod", "sender")}
    added = kubectl.jsonpath("{.status.podIP}", "pod", "receiver").rpartition(".")[0] + ".250"
    kubectl("exec", "receiver", "--", "ip", "address", "add", added, "dev", "eth0")
    direct = [frame_station.GROUP, "255.255.255.255", *frame_station.FRAMES]

    def delays(name, text):
        return [float(line.split()[2]) for line in kubectl("logs", name).splitlines() if line.startswith(text)]

    def send(text):
        kubectl("exec", "sender", "--", *station, "send", text, added, *direct)
        eventually(lambda: delays("third", text), lambda found: len(found) == len(direct))

    with chaos.partition("pod/sender", "pod/receiver", **where):
        send("cut")
    with chaos.link("pod/sender", "pod/receiver", delay=0.2, **where):
        send("late")
        assert min(eventually(lambda: delays("receiver", "late"), lambda found: len(found) == len(direct) + 1)) >= 0.2
    assert not delays("receiver", "cut")

    def call_virtual():
        return kubectl.run("exec", "sender", "--", "curl", "-sm1", "192.168.56.200:9").returncode

    try:
        with chaos.partition("pod/sender", "w2", **where):
            cluster.typed("node02", "ip address add 192.168.56.200/32 dev eth0")
            eventually(call_virtual, lambda code: code == TIMED_OUT)
        assert call_virtual() != TIMED_OUT
    finally:
        cluster.typed("node02", "ip address delete 192.168.56.200/32 dev eth0")
