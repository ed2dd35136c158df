"""`scripts/servers`: a cluster of Debian's and upstream's programs works, and leaves the host as it was."""

import json
import os
import re
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path

import pytest

from harness.images import debian_images
from harness.images.oci_images import Layout, file, layer, symlink
from harness.processes.eventually import eventually
from harness.session import isolation

pytestmark = [
    pytest.mark.long,
    pytest.mark.root,
    pytest.mark.online,  # The first run installs packages.
    pytest.mark.needs("kubeadm", "debootstrap", "ssh", "micromamba"),
    pytest.mark.timeout(1800),
]

SCRIPT = (sys.executable, Path(__file__).parents[3] / "scripts/servers")
NAMES = ("server1", "server2")
IMAGE = "example.test/web:1"
BOOT_ID = "cat /proc/sys/kernel/random/boot_id"
PATIENCE_S = 300.0
COUNTERS = re.compile(r"fs\.(\w+-(nr|state)|quota)|kernel\.(ns_last_pid|random|pty\.nr)|net\.\S+_count")


def servers(*words: str | Path, stdin: bytes = b"", exit_code: int = 0) -> str:
    done = subprocess.run([*isolation.outside(), *SCRIPT, *words], input=stdin, capture_output=True, check=False)
    assert done.returncode == exit_code, done.stderr.decode()
    return (done.stderr if exit_code else done.stdout).decode()


def host_settings(directory: Path) -> set[str]:
    """Other tests mount file systems meanwhile, in their own temporary directories."""
    commands = "sysctl --all; cut -f1,2 /proc/cgroups; cat /proc/mounts; ls /sys/class/net"
    lines = subprocess.check_output(["sh", "-c", commands], text=True).splitlines()
    of_others = [line for line in lines if f" {tempfile.gettempdir()}/" in line and str(directory.parent) not in line]
    return {line for line in lines if not COUNTERS.match(line)}.difference(of_others)


@pytest.fixture
def directory(tmp_path: Path) -> Iterator[Path]:
    yield tmp_path / "servers"
    servers("down", tmp_path / "servers")


def start_pods(directory: Path) -> None:
    """Give each server a pod behind a Service, which serves the pod's name."""
    layout = Layout(directory.with_name("image"))
    busybox = file("bin/busybox", debian_images.busybox_program().read_bytes(), 0o755)
    applets = [symlink(f"bin/{name}", "busybox") for name in ("sh", "httpd", "timeout", "wget")]
    layout.add(IMAGE, [layer(busybox, *applets)], Cmd=["sh", "-c", "trap exit TERM; httpd -f -h /etc & wait"])
    archive = subprocess.check_output(["tar", "-cC", layout.path, "."])
    for name in NAMES:
        servers("ssh", directory, name, "ctr --namespace=k8s.io images import -", stdin=archive)
        overrides = json.dumps({"spec": {"nodeName": name}})
        run = f"kubectl run on-{name} --image={IMAGE} --overrides='{overrides}'"
        servers("ssh", directory, "server1", f"{run} && kubectl expose pod on-{name} --port=80")


def assert_pods_reach_each_other(directory: Path) -> None:
    for client, server in (NAMES, reversed(NAMES)):
        fetch = f"kubectl exec on-{client} -- timeout 5 wget -qO- on-{server}/hostname"
        assert eventually(lambda: servers("ssh", directory, "server1", fetch), timeout_s=PATIENCE_S) == f"on-{server}\n"


def assert_no_way_out(directory: Path) -> None:
    """The switch has only the servers' links, and no route beyond them."""
    pid = (cgroups(directory)[0] / "switch/cgroup.procs").read_text().split()[0]
    ip = ["nsenter", f"--target={pid}", "--net", "ip", "--json"]
    assert {link["ifname"] for link in json.loads(subprocess.check_output([*ip, "link", "show", "up"]))} == {
        "lo",
        "switch",
        *NAMES,
    }
    assert [route["dst"] for route in json.loads(subprocess.check_output([*ip, "route"]))] == ["198.51.100.0/24"]


def cgroups(directory: Path) -> list[Path]:
    return [Path(line) for line in (directory / "server-cgroups").read_text().splitlines()]


def assert_down_leaves_nothing(directory: Path) -> None:
    """The kernel removes only a cgroup without processes, so none of those is left either."""
    made = [directory, *cgroups(directory)]
    assert all(map(os.path.exists, made))
    servers("down", directory)
    assert not any(map(os.path.exists, made))


def kill_another_start(directory: Path) -> None:
    with subprocess.Popen([*SCRIPT, "up", directory, "--count=1"]) as up:
        try:
            eventually(lambda: servers("ssh", directory, "server1", "hostname"))
        finally:
            up.kill()
            up.wait()
            assert_down_leaves_nothing(directory)


def test_the_cluster_survives_a_reboot_and_leaves_the_host_as_it_was(directory: Path) -> None:
    before = host_settings(directory)
    servers("up", directory)
    assert "it has servers" in servers("up", directory, exit_code=1)
    assert "cannot find the server" in servers("ssh", directory, "server3", exit_code=1)
    assert servers("ssh", directory, "server1", "kubectl get nodes").split().count("Ready") == 2
    assert servers("ssh", directory, "server1", "ssh server2 'hostname >&2; exit 7'", exit_code=7) == "server2\n"
    assert servers("ssh", directory, "server2", "curl -sSk https://loadbalancer:8443/livez") == "ok"
    assert_no_way_out(directory)
    start_pods(directory)
    kill_another_start(directory.with_name("other"))
    assert_pods_reach_each_other(directory)
    for name in NAMES:
        # The delay lets ssh finish first.
        old_id = servers("ssh", directory, name, f"{BOOT_ID}; systemctl reboot --when=+2s")
        eventually(lambda: servers("ssh", directory, name, BOOT_ID) != old_id, timeout_s=PATIENCE_S)
    assert_pods_reach_each_other(directory)
    assert host_settings(directory) == before
    assert_down_leaves_nothing(directory)
    assert host_settings(directory) == before


def test_a_directory_of_programs_must_have_a_whole_release(directory: Path, tmp_path: Path) -> None:
    for name in ("kubeadm", "kubectl", "kube-apiserver", "kube-controller-manager", "kube-scheduler"):
        (tmp_path / name).touch()
    assert "cannot find kubelet, kube-proxy in" in servers("up", directory, "--programs", tmp_path, exit_code=1)
    assert not directory.exists()


def test_a_directory_with_other_files_is_left_alone(tmp_path: Path) -> None:
    (tmp_path / "notes").touch()
    assert "it is not empty" in servers("up", tmp_path, exit_code=1)
    assert "did not make it" in servers("down", tmp_path, exit_code=1)
    assert os.listdir(tmp_path) == ["notes"]
