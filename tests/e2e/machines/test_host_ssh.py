"""The host's own ssh, scp and sftp reach the machines with the output of `kubette ssh-config`."""

import os
import shutil
import socket
import subprocess
from collections.abc import Callable, Iterator

import pytest

from e2e.machines.test_server_commands import USER, cluster_of
from harness.clusters.cluster import Cluster
from harness.processes import users
from harness.processes.eventually import eventually
from harness.processes.ports import free_port
from harness.processes.terminal import on_terminal

pytestmark = [pytest.mark.root, pytest.mark.needs("useradd", "ssh", "curl")]


@pytest.fixture(scope="module", params=["root", pytest.param(USER, marks=pytest.mark.long)])
def servers(request: pytest.FixtureRequest, new_cluster: Callable[..., Cluster]) -> Iterator[Cluster]:
    with cluster_of(request.param, new_cluster) as cluster:
        cluster.up("--machines-only", "--workers=1")
        cluster.typed("node01", "useradd --create-home --groups=sudo ann")
        (cluster.directory / "ssh_config").write_text(cluster("ssh-config"))
        yield cluster


def command(servers: Cluster, program: str, *words: object) -> list[str]:
    return [*servers.as_user, shutil.which(program), "-F", str(servers.directory / "ssh_config"), *map(str, words)]


def run(servers: Cluster, *words: object, stdin: bytes = b"") -> tuple[int, bytes, str]:
    done = subprocess.run(command(servers, *words), input=stdin, capture_output=True, timeout=90, check=False)
    return done.returncode, done.stdout, done.stderr.decode()


def test_a_command_has_its_streams_and_its_exit_code(servers: Cluster) -> None:
    data = os.urandom(9 << 20)
    assert run(servers, "ssh", "node01", "cat; hostname >&2; exit 7", stdin=data) == (7, data, "node01\n")
    assert run(servers, "ssh", "192.168.56.11", "echo café; hostname", stdin=data)[1].decode() == "café\ncontrolplane\n"
    assert run(servers, "ssh", "node01", "kill -KILL $$") == (255, b"", "")


@pytest.mark.parametrize("terminal", ["-T", "-tt"])
def test_a_command_ends_when_its_reader_has_left(servers: Cluster, terminal: str) -> None:
    words = command(servers, "ssh", terminal, "node01", "yes")
    with subprocess.Popen(["timeout", "60", *words], stdin=subprocess.PIPE, stdout=subprocess.PIPE) as ssh:
        assert ssh.stdout.read(1) == b"y"
        ssh.stdout.close()
        assert ssh.wait() == 255


def test_a_login_has_a_terminal_and_ends_before_its_background_job(servers: Cluster) -> None:
    typed = "nohup sleep 600 & echo $0-$USER >/dev/tty; exit 5\n"
    code, shown = on_terminal(command(servers, "ssh", "node01"), os.environ, typed, 60)
    assert (code, "-bash-root" in shown) == (5, True)
    assert len(run(servers, "ssh", "-tt", "node01", "seq 50000")[1].split()) == 50000


def test_another_account_has_only_its_own_rights(servers: Cluster) -> None:
    assert run(servers, "ssh", "ann@node01", "id -Gn; pwd")[1] == b"ann sudo\n/home/ann\n"
    code, _, said = run(servers, "sftp", "-b-", "ann@node01", stdin=b"ln -s /etc mine\nmkdir /etc/mine\n")
    assert (code, "Permission denied" in said) == (1, True)
    assert servers.typed("node01", "stat -c%U ~ann/mine") == "ann\n"
    assert "has no such account" in run(servers, "ssh", "ann@controlplane", "true")[2]


@pytest.mark.parametrize("protocol", ["-s", "-O"])
def test_scp_copies_a_directory_both_ways(servers: Cluster, protocol: str) -> None:
    sent = servers.directory / f"sent{protocol}/a café"
    sent.parent.mkdir()
    sent.write_bytes(os.urandom(3 << 20))
    sent.chmod(0o754)
    back = servers.directory / f"back{protocol}"
    assert run(servers, "scp", protocol, "-rp", sent.parent, "node01:~/") == (0, b"", "")
    assert run(servers, "scp", protocol, "-rp", f"node01:/root/sent{protocol}", back) == (0, b"", "")
    assert (back / sent.name).read_bytes() == sent.read_bytes()
    assert (back / sent.name).stat().st_mode == sent.stat().st_mode
    assert run(servers, "scp", protocol, "node01:missing", back)[0] == 1


def test_a_command_can_use_the_machines_own_scp(servers: Cluster) -> None:
    assert run(servers, "ssh", "node01", "scp /etc/hostname controlplane:neighbour")[0] == 0
    assert servers.typed("controlplane", "cat neighbour") == "node01\n"


def test_tunnels_lead_through_the_machines_network(servers: Cluster) -> None:
    port = free_port()
    with socket.create_server(("127.0.0.1", 0)) as listener:
        listener.settimeout(60)
        tunnels = (f"-L127.0.0.1:{port}:127.0.0.1:99", f"-R99:127.0.0.1:{listener.getsockname()[1]}")
        words = command(servers, "ssh", *tunnels, "node01", "until ss -ltn | grep :99; do sleep 0.1; done; cat")
        with subprocess.Popen(words, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as ssh:
            assert ssh.stdout.readline()
            with socket.create_connection(("127.0.0.1", port)) as near, listener.accept()[0] as far:
                near.sendall(b"there and back")
                assert far.recv(99) == b"there and back"


def test_a_user_who_does_not_own_the_cluster_is_refused(servers: Cluster) -> None:
    proxy = next(line for line in servers("ssh-config").splitlines() if "ProxyCommand" in line)
    options = ["-F/dev/null", "-oStrictHostKeyChecking=no", "-oUserKnownHostsFile=/dev/null", f"-o{proxy.strip()}"]
    words = [*users.as_nobody(), "SHELL=/bin/sh", "ssh", *options, "root@controlplane.invalid", "true"]
    servers.directory.chmod(0o755)
    done = subprocess.run(words, input="", capture_output=True, text=True, check=False)
    assert done.returncode == 255
    assert "denied" in done.stderr


def test_a_session_ends_with_its_machine_and_the_configuration_outlasts_a_restart(servers: Cluster) -> None:
    words = command(servers, "ssh", "node01", "echo in; sleep 600")
    with subprocess.Popen(words, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE) as ssh:
        assert ssh.stdout.readline() == b"in\n"
        servers("machine", "kill", "node01")
        assert ssh.wait(30) == 255
    assert 'machine "node01" is off' in run(servers, "ssh", "node01", "true")[2]
    servers("down")
    assert "not running" in run(servers, "ssh", "node01", "true")[2]
    servers.up()
    assert run(servers, "ssh", "controlplane", "true") == (0, b"", "")
    eventually(lambda: "--stdio" not in servers.on("controlplane", "ps", "-ef"))
