"""What a peer sees when a process or a machine dies. This is the table in docs/chaos.md, on every path."""

import contextlib
import fcntl
import shutil
import socket
import tempfile
import termios
from pathlib import Path

import pytest

from harness.faults import peer_view
from harness.faults.peer_view import (
    DATA,
    DROPPED,
    END,
    FROM_HOST,
    INWARDS,
    NOTHING,
    PATHS,
    PATIENCE_S,
    REFUSED,
    RESET,
    TO_MACHINE,
    TO_POD,
    UNREACHABLE,
    VICTIM,
    heard,
    on_each,
)
from harness.kube_api import api
from harness.networks import outside
from harness.processes import users
from harness.processes.eventually import eventually
from harness.session import isolation

pytestmark = [pytest.mark.root, pytest.mark.needs("ip", "unshare", "setpriv")]

QUIET_S = 1.0
DIRECT = (*TO_MACHINE, *TO_POD)


@pytest.fixture(scope="module", params=["root", pytest.param("nobody", marks=pytest.mark.long)])
def peer(request, new_cluster):
    with isolation.sealed(), contextlib.ExitStack() as stack:
        directory = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        shutil.chown(directory, request.param)
        resolv_conf = directory / "resolv.conf"
        resolv_conf.write_text(f"nameserver {outside.RESOLVER}\n")
        outside.ip(f"address add {outside.HOST}/32 dev lo")
        as_user = () if request.param == "root" else users.as_nobody()
        prefix = (*outside.on_host(resolv_conf), *as_user, "env", "-u", "KUBETTE_OFFLINE")
        cluster = new_cluster("peers", directory, as_user=prefix)
        stack.callback(cluster.remove)
        cluster.up("--workers=1", *peer_view.FLAGS)
        yield peer_view.Peer(cluster, stack.enter_context(socket.create_server(("", peer_view.HOSTS_PORT))))


@pytest.fixture
def connect(peer):
    """Return a function that opens one connection on every path."""
    peer.wait_served()
    with contextlib.ExitStack() as stack:
        yield lambda: {path: stack.enter_context(peer.open(path)) for path in PATHS}


def write(connections):
    for sock in connections.values():
        sock.sendall(b"x")


def assert_heard(connections, wanted, paths=PATHS):
    timeout_s = QUIET_S if wanted == NOTHING else PATIENCE_S
    assert on_each(paths, lambda path: heard(connections[path], timeout_s)) == dict.fromkeys(paths, wanted)


def assert_new(peer, wanted):
    """The gateway accepts a connection before it dials a machine, as any proxy does."""
    assert on_each(INWARDS, peer.try_new) == dict.fromkeys(DIRECT, wanted) | dict.fromkeys(FROM_HOST, DROPPED)


def assert_silent(peer, idle, busy):
    write(busy)
    assert_new(peer, UNREACHABLE)
    assert_heard(idle, NOTHING)
    assert_heard(busy, NOTHING)
    for path in DIRECT:
        assert any(fcntl.ioctl(busy[path], termios.TIOCOUTQ, bytes(4))), f"{path}: the write was acknowledged"


def assert_forgotten(peer, idle):
    """After the boot, only a write tells the peer. Nobody responds at a pod's former address."""
    peer.wait_served()
    assert_heard(idle, NOTHING)
    write(idle)
    assert_heard(idle, RESET, (*TO_MACHINE, *FROM_HOST))
    assert_heard(idle, NOTHING, (*TO_POD, *peer_view.TO_HOST))


def test_a_killed_process_closes_its_connections_and_new_ones_are_refused(peer, connect):
    idle = connect()
    with contextlib.ExitStack() as afterwards:
        for server in peer.servers():
            server.parent().suspend()
            afterwards.callback(server.parent().resume)
            server.kill()
        assert_heard(idle, END)
        assert_new(peer, REFUSED)
    peer.wait_served()


def test_a_paused_machine_is_silent_and_its_connections_go_on_afterwards(peer, connect):
    idle = connect()
    busy = connect()
    peer.cluster("chaos", "pause", VICTIM)
    assert_silent(peer, idle, busy)
    peer.cluster("chaos", "heal")
    assert_heard(busy, DATA)
    write(idle)
    assert_heard(idle, DATA)
    peer.wait_served()


def test_a_power_cut_is_silent_until_the_peer_writes_to_the_rebooted_machine(peer, connect):
    idle = connect()
    busy = connect()
    peer.cluster("chaos", "kill", VICTIM)
    assert_silent(peer, idle, busy)
    peer.cluster("chaos", "heal")
    assert_forgotten(peer, idle)


@pytest.mark.parametrize("command", ["reboot -f", pytest.param("systemctl reboot -ff", marks=pytest.mark.long)])
def test_a_forced_reboot_is_as_silent_as_a_power_cut(peer, connect, command):
    idle = connect()
    before = peer.machine(VICTIM)["pid"]
    peer.cluster.run("ssh", VICTIM, "--", command)
    eventually(lambda: peer.machine(VICTIM)["pid"] not in (0, before))
    assert_forgotten(peer, idle)


def test_a_shutdown_closes_the_connections_and_then_the_machine_is_silent(peer, connect):
    idle = connect()
    peer.cluster("machine", "stop", VICTIM)
    assert_heard(idle, END)
    assert_new(peer, UNREACHABLE)
    peer.cluster("machine", "start", VICTIM)
    peer.wait_served()


def test_a_reboot_closes_the_connections(peer, connect):
    idle = connect()
    peer.cluster("machine", "reboot", VICTIM)
    assert_heard(idle, END)
    peer.wait_served()


def test_kubectls_streams_hang_with_a_dead_node_until_the_api_server_notices(peer):
    kubectl = peer.cluster.kubectl
    peer.wait_served()
    kubectl.wait("condition=Ready", "pod/server")
    with (
        kubectl.follow("logs", "--follow", "server") as logs,
        kubectl.follow("exec", "server", "--", "sh", "-c", "echo started; sleep 999") as session,
        kubectl.follow("port-forward", "--address=127.0.0.1", "server", f":{peer_view.PORT}") as forward,
    ):
        logs.until("started")
        session.until("started")
        port = int(forward.until("Forwarding from").split()[2].partition(":")[2])
        with socket.create_connection(("127.0.0.1", port)) as sock:
            sock.sendall(b"x")
            assert heard(sock, PATIENCE_S) == DATA
            peer.cluster("machine", "stop", VICTIM, "--timeout=0s")
            assert heard(sock, QUIET_S) == NOTHING
        assert [each.process.poll() for each in (logs, session, forward)] == [None] * 3
        peer.cluster("machine", "start", VICTIM)
        for each in (logs, session, forward):
            each.process.wait(PATIENCE_S)


def test_the_api_load_balancer_is_not_told_of_a_pause_or_a_power_cut(peer):
    cluster = peer.cluster
    both = f"controlplane,{VICTIM}"
    plain = socket.create_connection(("127.0.0.1", cluster.api_port), PATIENCE_S)
    with api.endpoint(cluster.kubeconfig)[1].wrap_socket(plain, server_hostname="127.0.0.1") as sock:
        cluster("chaos", "pause", both)
        sock.sendall(b"GET /livez/ping HTTP/1.1\r\nHost: localhost\r\n\r\n")
        assert heard(sock, QUIET_S) == NOTHING
        cluster("chaos", "heal")
        assert heard(sock, PATIENCE_S) == DATA
        eventually(lambda: heard(sock, 0.1) == NOTHING)
        cluster("chaos", "kill", both)
        assert heard(sock, QUIET_S) == NOTHING
        with socket.create_connection(("127.0.0.1", cluster.api_port)) as new:
            assert heard(new, PATIENCE_S) in (END, RESET)
        cluster("chaos", "heal")
        assert heard(sock, PATIENCE_S) in (END, RESET)
