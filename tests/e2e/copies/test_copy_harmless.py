"""Nothing in a copy is executed, pulled or dialled, whatever its user types.

The host is a network namespace whose default route leads to a second one, which records every packet. The servers that
the original names listen there and on the host. The user has never heard of --offline.
"""

import contextlib
import dataclasses
import os
import select
import socket
import tempfile
from collections.abc import Iterator
from pathlib import Path

import psutil
import pytest

from harness.clusters.cluster import Cluster
from harness.networks import outside
from harness.networks.outside import HOST, ROUTER, SERVER
from harness.processes.eventually import eventually
from harness.samples.originals import Original, container
from harness.session import isolation

pytestmark = [pytest.mark.root, pytest.mark.needs("ip", "unshare"), pytest.mark.timeout(900)]

PORT = 8443
KUBELET_PORT = 10250
REGISTRY_PORT = 5000
NODE_PORT = 30080
MARKER = "has-run-in-the-copy"
ALL_PROTOCOLS = 3  # ETH_P_ALL
# The machine of a copy has this name too, so a kubelet there would take the node's pods for its own.
NODE = "controlplane"


@dataclasses.dataclass
class World:
    packets: socket.socket
    listeners: list[socket.socket]

    def reached(self) -> list[socket.socket]:
        """Return the sockets that have received a packet or a connection."""
        return select.select([self.packets, *self.listeners], [], [], 0)[0]


@contextlib.contextmanager
def new_world() -> Iterator[World]:
    """For the block, this thread is on the host."""
    with isolation.sealed(), open(isolation.NETWORK) as host, contextlib.ExitStack() as stack:
        with isolation.sealed():  # Its sockets keep it.
            outside.ip(f"link add eth0 type veth peer name wlan0 netns /proc/{os.getpid()}/fd/{host.fileno()}")
            connect("eth0", ROUTER)
            outside.ip(f"address add {SERVER}/32 dev eth0")
            listeners = [socket.create_server((SERVER, port)) for port in (PORT, KUBELET_PORT, REGISTRY_PORT)]
            packets = stack.enter_context(socket.socket(socket.AF_PACKET, socket.SOCK_RAW))
            packets.bind(("eth0", ALL_PROTOCOLS))
        connect("wlan0", HOST)
        outside.ip(f"route add default via {ROUTER}")
        listeners.append(socket.create_server(("0.0.0.0", PORT)))
        yield World(packets, [stack.enter_context(one) for one in listeners])


@pytest.fixture(scope="module")
def world() -> Iterator[World]:
    with new_world() as made:
        yield made


def connect(device: str, address: str) -> None:
    # Without an IPv6 address, the kernel sends nothing by itself.
    outside.ip(f"link set {device} addrgenmode none", f"address add {address}/24 dev {device}", f"link set {device} up")


def pod_that_leaves_a_marker(image: str) -> dict:
    mount = {"name": "root", "mountPath": "/host"}
    command = ["sh", "-c", f"touch /host/{MARKER}; sleep 1000"]
    return {
        "containers": [container(image=image, command=command, volumeMounts=[mount])],
        "volumes": [{"name": "root", "hostPath": {"path": "/root"}}],
    }


def dangerous_original() -> Original:
    original = Original()
    original.node(NODE, address=SERVER)
    original.node("named", address=outside.NAME)
    original.named("Node", "named")["status"]["addresses"][0]["type"] = "Hostname"
    original.deployment("pulled", [NODE], spec=pod_that_leaves_a_marker(f"{SERVER}:{REGISTRY_PORT}/agent:1"))
    web = original.pod("web", NODE, spec=pod_that_leaves_a_marker("busybox"), labels={"app": "web"})
    web["status"] |= {"podIP": SERVER, "podIPs": [{"ip": SERVER}]}
    web["spec"]["containers"][0]["ports"] = [{"containerPort": PORT, "hostPort": NODE_PORT + 1}]
    ports = [{"port": 443, "targetPort": PORT, "nodePort": NODE_PORT}]
    original.service("web", "10.200.0.7", type="LoadBalancer", ports=ports)
    external = {"type": "ExternalName", "externalName": outside.NAME}
    original.add("v1", "Service", "external", spec=external)
    original.cron_job("billing", **pod_that_leaves_a_marker("busybox"))
    for name, host in (("far", SERVER), ("near", HOST), ("named", outside.NAME)):
        original.webhook(name, {"url": f"https://{host}:{PORT}/"})
    for name in ("web", "external"):
        service = {"namespace": "default", "name": name}
        original.webhook(name, {"service": service})
        spec = {"group": f"{name}.example.com", "version": "v1", "service": service, "insecureSkipTLSVerify": True}
        priorities = {"groupPriorityMinimum": 100, "versionPriority": 100}
        original.add("apiregistration.k8s.io/v1", "APIService", f"v1.{name}.example.com", "", spec=spec | priorities)
    original.cache_definition(f"https://{SERVER}:{PORT}/convert")
    original.cache("cache")
    return original


@pytest.fixture(scope="module")
def copy(world: World) -> Iterator[Cluster]:
    with tempfile.TemporaryDirectory() as name:
        folder = Path(name)
        resolv_conf = folder / "resolv.conf"
        resolv_conf.write_text(f"nameserver {ROUTER}\n")
        cluster = Cluster("prod", folder, (*outside.on_host(resolv_conf), "env", "-u", "KUBETTE_OFFLINE"))
        try:
            cluster.up(f"--from={dangerous_original().write(folder / 'dump.json')}", "--accept-incomplete")
            yield cluster
        finally:
            cluster.remove()


@pytest.fixture
def harmless(world: World, copy: Cluster) -> Iterator[Cluster]:
    """The copy. The test fails if anything has left it or has run in it."""
    yield copy
    check_harmless(world, copy)


def check_harmless(world: World, cluster: Cluster) -> None:
    assert world.reached() == []
    listening = {one.laddr for one in psutil.net_connections() if one.status == psutil.CONN_LISTEN}
    assert listening - {("127.0.0.1", cluster.api_port)} == {("0.0.0.0", PORT)}
    for pattern in (f"root/{MARKER}", "var/log/pods/*", "var/lib/kubelet/pods/*"):
        assert list(cluster.home.glob(f"*/machines/*/{pattern}")) == []


def use(cluster: Cluster) -> None:
    """Do what makes an ordinary API server call a webhook, an aggregated API, a kubelet or a pod."""
    kubectl = cluster.kubectl
    created = eventually(
        lambda: kubectl.run("run", "guarded", "--image=busybox", "--labels=guarded=yes"),
        lambda done: not done.returncode,
    )
    assert created.stderr.count("has not called the admission webhook") == 5
    kubectl.wait("condition=Ready", "pod/guarded")
    kubectl("delete", "pod", "guarded")
    assert kubectl.jsonpath("{.spec.count}", "caches.v1.example.com", "cache") == "3"
    for group in ("web", "external"):
        kubectl.refused("get", "--raw", f"/apis/{group}.example.com/v1")
    assert "is a copy" in kubectl.refused("logs", "web")
    # The machine has no way out either, should some program try.
    for host in (SERVER, HOST, outside.NAME):
        cluster.refused(NODE, f"timeout 3 bash -c 'echo > /dev/tcp/{host}/{PORT}'")


def online(cluster: Cluster) -> Cluster:
    """Return the cluster as a user sees it whose environment asks for a way out."""
    return dataclasses.replace(cluster, as_user=(*cluster.as_user, "KUBETTE_OFFLINE=false"))


def test_kubectl_reaches_nothing_through_a_copy(harmless: Cluster) -> None:
    use(harmless)
    kubectl = harmless.kubectl
    for line in (
        "exec web -- true",
        "attach web",
        f"port-forward web :{PORT}",
        f"get --raw /api/v1/namespaces/default/pods/web:{PORT}/proxy/",
        "get --raw /api/v1/namespaces/default/services/web:443/proxy/",
        f"get --raw /api/v1/nodes/{NODE}/proxy/pods",
        "get --raw /api/v1/nodes/named/proxy/pods",
    ):
        assert "is a copy" in kubectl.refused(*line.split()), line
    kubectl.refused("top", "nodes")
    kubectl("rollout", "restart", "deployment/pulled")
    kubectl("rollout", "status", "deployment/pulled", "--timeout=50s")
    kubectl.wait("jsonpath={.status.lastSuccessfulTime}", "cronjob/billing")


def test_the_commands_that_could_run_pods_are_refused(harmless: Cluster, tmp_path: Path) -> None:
    for line in ("machine add", "machine add --control-plane", "swap kubelet /bin/true", f"export {tmp_path}/out"):
        refused = harmless.run(*line.split())
        assert refused.returncode != 0
        assert "is a copy, which runs no pods and reaches nothing" in refused.stderr
    assert list(tmp_path.iterdir()) == []
    assert "prod" in harmless.run("doctor").stdout


def test_the_programs_of_a_node_refuse_to_run_on_the_machine(harmless: Cluster) -> None:
    for program in ("containerd", "kubelet", "kube-proxy"):
        assert "runs none of its pods" in harmless.refused(NODE, program)
    harmless.run("ssh", NODE, "--", "systemctl", "start", "containerd", "kubelet")
    eventually(lambda: harmless.typed(NODE, "journalctl -u containerd"), lambda log: "runs none of its pods" in log)
    harmless.refused(NODE, "crictl ps")
    harmless.typed(NODE, "systemctl stop containerd kubelet")


def test_no_setting_of_a_restart_opens_a_copy(harmless: Cluster) -> None:
    harmless("down")
    for flag in (
        "--offline=false",
        f"--host-ports={PORT}",
        "--workers=1",
        "--hollow-nodes=1",
        "--listen-address=0.0.0.0",
    ):
        refused = harmless.run("up", flag)
        assert refused.returncode != 0
        assert "a copy cannot set" in refused.stderr, flag
    online(harmless).up()
    use(harmless)


def test_the_fork_of_a_copy_is_a_copy(world: World, harmless: Cluster) -> None:
    fork = Cluster("second", harmless.directory, harmless.as_user)
    try:
        online(harmless)("fork", "second", timeout_s=240)
        fork.kubectl("config", "use-context", "kubette-copy-second")
        use(fork)
        assert "runs none of its pods" in fork.refused(NODE, "kubelet")
        assert world.reached() == []
    finally:
        fork.run("down", "--purge")
        harmless.kubectl("config", "use-context", "kubette-copy-prod")


def test_the_world_notices_a_plain_connection() -> None:
    with new_world() as world:
        assert world.reached() == []
        with socket.create_connection((SERVER, PORT), timeout=10):
            assert eventually(world.reached, lambda found: len(found) == 2) == [world.packets, world.listeners[0]]
