"""Machines as the kernel makes them: a real supervisor, real namespaces, a switch, and commands on machines.

PID 1 is a placeholder (init has tests of its own).
"""

import os
import select
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from harness.nodes import placeholder_init
from harness.session import judges
from kubette.cluster import lifecycle
from kubette.kernel import descriptors
from kubette.machines import client, errors, layout, spec
from kubette.machines.isolation import cgroups, namespaces, network, processes
from kubette.stdx import json_lines, unix_sockets

pytestmark = pytest.mark.slow

SERVER = (
    "import socket; s = socket.create_server(('', 8080)); print('up', flush=True); c, _ = s.accept(); c.sendall(b'from "
    "node01'); c.close()"
)


def launched(cluster_dir: layout.Layout) -> None:
    """Start the supervisor from a process of its own, as the command line does: forked from the tests it would inherit
    their gRPC threads' locks.
    """
    program = (
        "import sys; sys.path.insert(0, sys.argv[2]); from pathlib import Path;"
        "from kubette.machines import layout; from kubette.machines.supervision import launch;"
        "place = layout.Layout(Path(sys.argv[1])); launch.start(place, place.load(), None, "
        "init='harness.nodes.placeholder_init:main')"
    )
    subprocess.run(
        [sys.executable, "-c", program, str(cluster_dir.root), str(Path(__file__).parents[2])], check=True, timeout=60
    )


@pytest.fixture(scope="module")
def cluster_dir(tmp_path_factory: pytest.TempPathFactory) -> Iterator[layout.Layout]:
    refusal = namespaces.probe()
    if refusal:
        judges.skip_outside_ci(refusal)
    # A long path on purpose: a socket's name has only 108 bytes.
    root = tmp_path_factory.mktemp("home") / ("long" * 25) / "test"
    root.mkdir(parents=True)
    cluster_dir = layout.Layout(root)
    cluster = spec.plan("test", 1, 1, "v1.37.0")
    cluster_dir.save(cluster)
    launched(cluster_dir)
    with client.Control(cluster_dir) as control:
        for machine in cluster.machines:
            control.call("StartMachine", name=machine.name)
    yield cluster_dir
    lifecycle.stop(cluster_dir, timeout_s=1.0)
    lifecycle.purge(cluster_dir)
    assert not root.exists()


def pid_of(cluster_dir: layout.Layout, machine: str) -> int:
    with client.Control(cluster_dir) as control:
        pid: int = control.machine(machine)["pid"]
    return pid


def switch(cluster_dir: layout.Layout, method: str, machine: str) -> dict[str, object]:
    with client.Control(cluster_dir) as control:
        answer: dict[str, object] = control.call(method, name=machine)
    return answer


def enter(cluster_dir: layout.Layout, machine: str, *command: str) -> subprocess.Popen[str]:
    program = (
        "import sys; from kubette.machines.isolation import enter; sys.exit(enter.run(int(sys.argv[1]), sys.argv[2:]))"
    )
    return subprocess.Popen(
        [sys.executable, "-c", program, str(pid_of(cluster_dir, machine)), *command],
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
    )


def ssh(cluster_dir: layout.Layout, machine: str, *command: str) -> tuple[int, str]:
    process = enter(cluster_dir, machine, *command)
    output, _ = process.communicate(timeout=30)
    return process.returncode, output.strip()


def test_a_machine_has_its_own_name_processes_files_and_network(cluster_dir: layout.Layout) -> None:
    assert ssh(cluster_dir, "node01", "hostname") == (0, "node01")
    code, processes_seen = ssh(cluster_dir, "node01", "ps", "-eo", "pid=,args=")
    assert code == 0
    assert [line.split(None, 1)[1] for line in processes_seen.splitlines()] == ["/sbin/init", "ps -eo pid=,args="]
    assert "controlplane" in ssh(cluster_dir, "node01", "cat", "/etc/hosts")[1]
    assert "192.168.56.12" in ssh(cluster_dir, "node01", "cat", "/proc/net/fib_trie")[1]
    assert (
        ssh(cluster_dir, "node01", "echo $HOME $USER; touch /etc/mine /usr/not-mine 2>/dev/null; ls /etc/mine")[1]
        == "/root root\n/etc/mine"
    )
    assert ssh(cluster_dir, "controlplane", "test -e /etc/mine")[0] == 1


def test_the_supervisor_survives_a_request_that_is_nested_too_deeply(cluster_dir: layout.Layout) -> None:
    with unix_sockets.connect(cluster_dir.control_socket, 30) as connection:
        connection.sendall(b"[" * 60_000 + b"\n")
        assert json_lines.receive(connection)["error"]["message"].startswith("malformed request")
    assert pid_of(cluster_dir, "node01")


def test_nothing_of_the_user_is_seen_on_a_machine(cluster_dir: layout.Layout) -> None:
    assert ssh(cluster_dir, "node01", "cat /root/.ssh/* /root/.kube/* /etc/ssl/private/* 2>/dev/null | wc -c")[1] == "0"
    shadow = ssh(cluster_dir, "node01", "cat", "/etc/shadow")[1]
    assert all(line.split(":")[1] == "*" for line in shadow.splitlines())


def test_our_programs_come_before_the_host_s(cluster_dir: layout.Layout) -> None:
    for program in ("kubelet", "kubeadm", "systemctl", "service", "kubectl", "etcd"):
        code, path = ssh(cluster_dir, "node01", f"readlink -f $(command -v {program})")
        assert code == 0
        assert Path(path).parent in (Path("/usr/bin"), Path("/usr/sbin"), Path(sys.executable).parent)
        assert program == "kubectl" or ssh(cluster_dir, "node01", f"grep -q 'from kubette' {path}") == (0, "")
    # A machine's kubette is only the client of the exercises, and not the host's command.
    assert "kubette.machines.commands.lab" in ssh(cluster_dir, "node01", "cat $(command -v kubette)")[1]


def test_the_exit_status_of_a_command_is_passed_on(cluster_dir: layout.Layout) -> None:
    assert ssh(cluster_dir, "node01", "exit 42")[0] == 42
    assert ssh(cluster_dir, "node01", "kill -TERM $$")[0] == 128 + 15
    assert ssh(cluster_dir, "node01", "no-such-program", "at all") == (127, "no-such-program: command not found")


def test_machines_reach_each_other_by_name(cluster_dir: layout.Layout) -> None:
    server = enter(cluster_dir, "node01", "/usr/bin/env", "python3", "-c", SERVER)
    assert server.stdout is not None
    assert server.stdout.readline() == "up\n"
    answer = ssh(
        cluster_dir,
        "controlplane",
        "python3",
        "-c",
        "import socket; print(socket.create_connection(('node01', 8080)).recv(99).decode())",
    )
    server.communicate(timeout=30)
    assert answer == (0, "from node01")


def test_a_service_that_no_rules_know_is_refused_every_time(cluster_dir: layout.Layout) -> None:
    """Silence would outlast the moment: a connection begun before kube-proxy's rules is never rewritten."""
    script = (
        "import socket\nfor _ in range(8):\n s = socket.socket(); s.settimeout(3)\n"
        " try: s.connect(('10.96.0.1', 443))\n except OSError as error: print(type(error).__name__)"
    )
    assert ssh(cluster_dir, "node01", "python3", "-c", script) == (0, "\n".join(["ConnectionRefusedError"] * 8))


def test_a_machine_has_started_when_its_init_is_ready(cluster_dir: layout.Layout) -> None:
    """Not before: `systemctl` would be told that the machine "has not been booted with systemd"."""
    for _ in range(5):
        pid = switch(cluster_dir, "RebootMachine", "node01")["pid"]
        assert Path(f"/proc/{pid}/root{placeholder_init.READY}").exists()


def test_a_killed_machine_is_off_with_all_in_it_and_its_files_survive(cluster_dir: layout.Layout) -> None:
    ssh(
        cluster_dir, "node01", "echo kept > /var/lib/kept; echo gone > /tmp/gone; (setsid sleep 1000 >/dev/null 2>&1 &)"
    )
    inside = processes.of_machine(pid_of(cluster_dir, "node01"))
    assert len(inside) == 2
    assert switch(cluster_dir, "KillMachine", "node01")["reason"] == "killed"
    assert not any(Path(f"/proc/{pid}").exists() for pid in inside)
    with pytest.raises(errors.ControlError, match='cannot stop machine "node01": it is off'):
        switch(cluster_dir, "StopMachine", "node01")
    assert switch(cluster_dir, "StartMachine", "node01")["state"] == "running"
    assert ssh(cluster_dir, "node01", "cat /var/lib/kept; ls /tmp/gone 2>/dev/null || echo fresh") == (0, "kept\nfresh")


def test_a_client_can_wait_for_a_boot_that_another_has_begun(cluster_dir: layout.Layout) -> None:
    switch(cluster_dir, "KillMachine", "node01")
    assert switch(cluster_dir, "WaitMachine", "node01")["state"] == "off"
    with client.Control(cluster_dir) as control:
        control.send("StartMachine", name="node01")
        control.send("WaitMachine", name="node01")
        assert [control.result(control.receive())["state"] for _ in range(2)] == ["running", "running"]


def test_the_switch_does_not_borrow_its_hardware_address_from_a_machine_that_may_go(cluster_dir: layout.Layout) -> None:
    _, neighbours = ssh(
        cluster_dir,
        "node01",
        f"bash -c 'echo > /dev/tcp/{spec.LOAD_BALANCER_ADDRESS}/{spec.API_PORT}'; cat /proc/net/arp",
    )
    assert network.BRIDGE_MAC_ADDRESS in neighbours


def test_a_machine_reboots_and_powers_off_from_inside(cluster_dir: layout.Layout) -> None:
    before = pid_of(cluster_dir, "node01")
    assert switch(cluster_dir, "RebootMachine", "node01")["pid"] != before
    pidfd = descriptors.pidfd_open(pid_of(cluster_dir, "node01"))
    ssh(cluster_dir, "node01", "kill -TERM 1")
    assert select.select([pidfd], [], [], 10)[0]
    os.close(pidfd)
    with client.Control(cluster_dir) as control:
        assert control.machine("node01")["reason"] == "powered off"
    switch(cluster_dir, "StartMachine", "node01")


def test_a_paused_machine_stands_still_and_goes_on(cluster_dir: layout.Layout) -> None:
    ticker = enter(cluster_dir, "node01", "while :; do echo tick; sleep 0.01; done")
    assert ticker.stdout is not None
    assert ticker.stdout.readline() == "tick\n"
    switch(cluster_dir, "PauseMachine", "node01")
    os.set_blocking(ticker.stdout.fileno(), False)
    while select.select([ticker.stdout], [], [], 0.3)[0] and os.read(ticker.stdout.fileno(), 1 << 16):
        pass  # what was said before the pause; then nothing for thirty ticks
    switch(cluster_dir, "ResumeMachine", "node01")
    assert select.select([ticker.stdout], [], [], 10)[0]
    ticker.terminate()
    ticker.communicate(timeout=30)


def test_machines_are_paused_and_killed_together_or_not_at_all(cluster_dir: layout.Layout) -> None:
    session = enter(cluster_dir, "node01", "echo entered; sleep 1000")
    assert session.stdout is not None
    assert session.stdout.readline() == "entered\n"
    with client.Control(cluster_dir) as control:
        with pytest.raises(errors.ControlError, match='machine "other" not found'):
            control.call("KillMachine", name="controlplane", together=["other"])
        control.call("PauseMachine", name="controlplane", together=["node01"])
        assert set(control.init_pids("paused")) == {"controlplane", "node01"}
        control.call("KillMachine", name="controlplane", together=["node01"])
        for name in ("controlplane", "node01"):
            assert control.call("WaitMachine", name=name)["reason"] == "killed"
            control.call("StartMachine", name=name)
    session.communicate(timeout=30)


def test_a_killed_supervisor_takes_its_machines_along_and_down_cleans_up(tmp_path: Path) -> None:
    if refusal := namespaces.probe():
        judges.skip_outside_ci(refusal)
    cluster_dir = layout.Layout(tmp_path / "lost")
    cluster_dir.root.mkdir()
    cluster = spec.plan("lost", 1, 0, "v1.37.0")
    cluster_dir.save(cluster)
    launched(cluster_dir)
    switch(cluster_dir, "StartMachine", "controlplane")
    with client.Control(cluster_dir) as control:
        status = control.status()
    fds = [
        descriptors.pidfd_open(pid) for pid in (status["pid"], status["machines"][0]["pid"], status["gateway"]["pid"])
    ]
    os.kill(status["pid"], 9)
    for fd in fds:
        assert select.select([fd], [], [], 10)[0]
        os.close(fd)
    assert not cluster_dir.is_running()
    assert lifecycle.stop(cluster_dir) is False
    assert not cluster_dir.control_socket.exists()
    base = cgroups.hierarchy()
    # Others make and remove groups meanwhile: `walk` passes over what is gone.
    assert base is None or not [
        group for group, _, _ in os.walk(base) if group.endswith(f"/kubette-lost-{status['pid']}")
    ]
    lifecycle.purge(cluster_dir)
