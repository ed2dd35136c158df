"""Pods and machines reach the network, by each backend, for root and for an ordinary user.

The network is made of namespaces (`harness.networks.outside`).
"""

import contextlib
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path

import psutil
import pytest

from harness.clusters.cluster import Cluster
from harness.networks import outside
from harness.networks.outside import ECHO_PORT, NAME, PRIVATE_PORT, SERVER, SHARED_PORT, World
from harness.processes import users
from harness.processes.eventually import eventually
from kubette.machines import spec
from kubette.machines.gateway.egress import uplink

pytestmark = [pytest.mark.root, pytest.mark.needs(*outside.NEEDS, "nsenter", "setpriv", "nft")]

CALLER = """
import errno, os, socket, sys, threading
kind, address, said = sys.argv[1], (sys.argv[2], int(sys.argv[3])), os.urandom(int(sys.argv[4]))
try:
    sock = socket.socket(type=socket.SOCK_STREAM if kind == "tcp" else socket.SOCK_DGRAM)
    sock.settimeout(20)
    sock.connect(address)
    if kind == "tcp":
        threading.Thread(target=lambda: (sock.sendall(said), sock.shutdown(socket.SHUT_WR))).start()
        heard = [sock.makefile("rb").read()]
    else:
        heard = [sock.send(said) and sock.recv(65536) for _ in range(3)]
    print("echo" if set(heard) == {said} else f"{len(heard[0])} other bytes")
except socket.gaierror:
    print("no such name")
except OSError as error:
    print(errno.errorcode.get(error.errno, error))
"""


@pytest.fixture
def world() -> Iterator[World]:
    with tempfile.TemporaryDirectory() as folder, outside.world(Path(folder)) as made:
        yield made


@contextlib.contextmanager
def started(world: World, user: str, *flags: str) -> Iterator[Cluster]:
    """One machine, by a user who has never heard of --offline."""
    with tempfile.TemporaryDirectory() as folder:
        shutil.chown(folder, user)
        as_user = (*world.on_host, *(users.as_nobody() if user != "root" else ()), "env", "-u", "KUBETTE_OFFLINE")
        cluster = Cluster("way-out", Path(folder), as_user)
        try:
            cluster.up("--workers=0", *flags)
            yield cluster
        except AssertionError as error:
            error.add_note("".join(log.read_text() for log in cluster.home.glob("*/logs/gateway.log")))
            raise
        finally:
            cluster.remove()
        assert cluster.surprises() == []


def call(pid: int, kind: str, host: str, port: int, size: int = 100) -> str:
    """What comes of calling an echo from the machine with this PID 1."""
    command = [
        "nsenter",
        f"--target={pid}",
        "--net",
        "--mount",
        sys.executable,
        "-S",
        "-c",
        CALLER,
        kind,
        host,
        str(port),
        str(size),
    ]
    return subprocess.run(command, stdout=subprocess.PIPE, text=True, check=True).stdout.strip()


def network_of_host() -> list[str]:
    devices = [line.split()[1] for line in outside.ip("link").splitlines() if line[0].isdigit()]
    return [
        *devices,
        outside.ip("route show table all", "rule").replace("linkdown ", ""),
        subprocess.getoutput("nft list ruleset"),
    ]


def kill_gateway(pid: int) -> None:
    gateway = psutil.Process(pid)
    programs = gateway.children()
    gateway.kill()
    assert not psutil.wait_procs(programs, timeout=60)[1]


def backend_of(cluster: Cluster) -> str:
    return str(cluster.status()["gateway"].get("wayOut", {}).get("carrier"))


@pytest.mark.parametrize(
    ("backend", "user"),
    [
        ("relay", "nobody"),
        pytest.param("slirp4netns", "root", marks=pytest.mark.needs("slirp4netns")),
        pytest.param("relay", "root", marks=pytest.mark.long),
        pytest.param("slirp4netns", "nobody", marks=[pytest.mark.needs("slirp4netns"), pytest.mark.long]),
    ],
)
def test_a_machine_reaches_the_world_and_of_the_hosts_loopback_what_was_asked_for(
    world: World, backend: str, user: str
) -> None:
    before = network_of_host()
    with started(world, user, "--machines-only", f"--egress={backend}", f"--host-ports={SHARED_PORT}") as cluster:
        status = eventually(cluster.status, lambda status: status["gateway"].get("wayOut"))
        assert status["gateway"]["wayOut"] == {"carrier": backend}
        machine = status["machines"][0]["pid"]
        for kind in ("tcp", "udp"):
            assert call(machine, kind, NAME, ECHO_PORT) == "echo"
            assert call(machine, kind, spec.HOST_NAME, SHARED_PORT) == "echo"
            assert call(machine, kind, spec.HOST_NAME, PRIVATE_PORT) == "ECONNREFUSED"
        assert call(machine, "tcp", SERVER, ECHO_PORT, 8 << 20) == "echo"
        assert call(machine, "udp", SERVER, ECHO_PORT, 4000) == "echo"
        assert call(machine, "tcp", "nosuch.example.com", ECHO_PORT) == "no such name"
        for address in (SERVER, outside.HOST, outside.ROUTER):
            assert call(machine, "tcp", address, PRIVATE_PORT) == "ECONNREFUSED"
        assert call(machine, "tcp", uplink.ROUTER, PRIVATE_PORT) in ("ECONNREFUSED", "EHOSTUNREACH")
        for address in outside.ALSO_SERVER:
            assert call(machine, "tcp", address, ECHO_PORT) == "EHOSTUNREACH"
        assert network_of_host() == before
        kill_gateway(status["gateway"]["pid"])
        eventually(lambda: call(machine, "tcp", NAME, ECHO_PORT), "echo".__eq__)


@pytest.mark.needs("pasta")
@pytest.mark.parametrize("user", ["nobody", pytest.param("root", marks=pytest.mark.long)])
def test_pasta_carries_pages_and_datagrams_and_ends_with_the_gateway(world: World, user: str) -> None:
    with started(world, user, "--machines-only", "--egress=pasta") as cluster:
        status = eventually(cluster.status, lambda status: status["gateway"].get("wayOut") == {"carrier": "pasta"})
        machine = status["machines"][0]["pid"]
        assert cluster.on("controlplane", "curl", "-sSk", f"https://{NAME}") == f"hello, {outside.HOST}"
        assert call(machine, "udp", NAME, ECHO_PORT) == "echo"
        assert [call(machine, "tcp", host, PRIVATE_PORT) for host in (spec.HOST_NAME, uplink.ROUTER)] == [
            "ECONNREFUSED",
            "EHOSTUNREACH",
        ]
        kill_gateway(status["gateway"]["pid"])


@pytest.mark.needs("slirp4netns")
def test_a_pod_fetches_a_page_by_its_name_whichever_backend_is_left(world: World) -> None:
    with started(world, "root") as cluster:
        kubectl = cluster.kubectl
        kubectl.wait("create", "serviceaccount/default", timeout_s=120)
        # An online cluster has no stand-ins, but its own images have the host's libraries, so the machine's curl runs.
        image = kubectl("get", "daemonset/kube-proxy", "-n", "kube-system", "-o", "jsonpath={..containers[0].image}")
        container = {"name": "app", "image": image, "command": ["sleep", "infinity"]}
        container["volumeMounts"] = [{"name": "curl", "mountPath": "/usr/bin/curl"}]
        body = {"containers": [container], "volumes": [{"name": "curl", "hostPath": {"path": "/usr/bin/curl"}}]}
        kubectl.apply({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "app"}, "spec": body})
        kubectl.wait("condition=Ready", "pod/app", timeout_s=120)
        kubectl("exec", "-i", "app", "--", "sh", "-c", "cat > /tmp/ca.crt", stdin=world.certificate.read_text())
        curl = ("exec", "app", "--", "curl", "-sS", "--max-time", "10", "--cacert", "/tmp/ca.crt", f"https://{NAME}")
        for backend in ("slirp4netns", "relay"):
            eventually(lambda: backend_of(cluster), backend.__eq__)
            assert eventually(lambda: kubectl(*curl)) == f"hello, {outside.HOST}"
            for program in psutil.Process(cluster.status()["gateway"]["pid"]).children():
                program.kill()
        # asked by TCP
        assert cluster.on("controlplane", "env", "RES_OPTIONS=use-vc", "getent", "ahostsv4", NAME).startswith(SERVER)
        assert "Network: online through relay" in cluster("status")


def test_nothing_leaves_a_cluster_that_is_offline_not_even_a_name(world: World) -> None:
    with started(world, "root", "--machines-only", "--offline", f"--host-ports={SHARED_PORT}") as cluster:
        cluster("down")
        cluster.up()
        machine = cluster.status()["machines"][0]["pid"]
        eventually(lambda: call(machine, "tcp", spec.HOST_NAME, SHARED_PORT), "echo".__eq__)
        assert [call(machine, "tcp", host, ECHO_PORT) for host in (SERVER, NAME)] == ["ENETUNREACH", "no such name"]
        assert "query[" not in world.queries.read_text()
        assert "Network: offline" in cluster("status")


def test_only_a_lone_side_loses_the_outside(world: World) -> None:
    with started(world, "root", "--machines-only", "--workers=2", "--egress=relay") as cluster:
        pids = {machine["name"]: machine["pid"] for machine in cluster.status()["machines"]}
        eventually(lambda: call(pids["node01"], "tcp", SERVER, ECHO_PORT), lambda said: said == "echo")
        for fault in ("partition w1 / w2", "partition w1 / gateway", "link w1 --delay=5ms"):
            cluster("chaos", *fault.split())
            assert call(pids["node01"], "tcp", SERVER, ECHO_PORT, 1 << 20) == "echo"
            cluster("chaos", "heal")
        for side in ("w1", "w1,w2"):
            cluster("chaos", "partition", side)
            cluster.refused("node01", f"timeout 1 bash -c ': </dev/tcp/{SERVER}/{ECHO_PORT}'")
            assert call(pids["controlplane"], "tcp", SERVER, ECHO_PORT) == "echo"
            cluster("chaos", "heal")
