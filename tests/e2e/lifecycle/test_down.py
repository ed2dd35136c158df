"""`kubette down` leaves nothing: no process, mount, namespace, interface, cgroup or socket; with --purge no file."""

import contextlib
import os
import socket
import subprocess
import time
from collections.abc import Callable
from pathlib import Path
from subprocess import PIPE, STDOUT

import psutil
import pytest

from harness.clusters.cluster import Cluster

NAMESPACES = ("cgroup", "ipc", "mnt", "net", "pid", "user", "uts")
GRACE_S = 100  # of a pod that needs it all; more than a busy machine needs for the end of a cluster


def processes() -> dict[int, set[str]]:
    """Each process with the namespaces it is in."""
    found: dict[int, set[str]] = {}
    for process in Path("/proc").glob("[0-9]*"):
        try:
            found[int(process.name)] = {os.readlink(process / "ns" / kind) for kind in NAMESPACES}
        except OSError:  # gone, or a kernel thread
            continue
    return found


def of_cluster(cluster: Cluster) -> tuple[set[int], set[str]]:
    """The processes in its machines and those that name its directory; the namespaces that the host is not in."""
    everything = processes()
    of_host = everything[os.getpid()]
    foreign = set().union(*(everything[m["pid"]] for m in cluster.status()["machines"])) - of_host
    # Pods have namespaces of their own, but their machine's user or cgroup namespace or process tree; all that descends
    # from PID 1 counts.
    supervisor = cluster.status()["pid"]
    parents = {pid: _parent(pid) for pid in everything}
    inside = {pid for pid, spaces in everything.items() if spaces & foreign or _descends(pid, supervisor, parents)}
    return inside, set().union(*(everything[pid] for pid in inside)) - of_host


def _parent(pid: int) -> int:
    try:
        return int(Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[1])
    except OSError:
        return 0


def _descends(pid: int, ancestor: int, parents: dict[int, int]) -> bool:
    while pid > 1:
        if pid == ancestor:
            return True
        pid = parents.get(pid, 0)
    return False


def host(cluster: Cluster) -> dict[str, set[str]]:
    """What else a cluster could leave on the host."""
    groups = Path("/sys/fs/cgroup")
    return {
        "mounts": {
            line.split()[4] for line in Path("/proc/self/mountinfo").read_text().splitlines() if cluster.name in line
        },
        "interfaces": {name for _, name in socket.if_nameindex()},
        "sockets": {
            line.split()[-1] for line in Path("/proc/net/unix").read_text().splitlines() if str(cluster.home) in line
        },
        # Others make and remove groups meanwhile: `walk` passes over what is gone.
        "groups": {path for path, _, _ in os.walk(groups) if f"-{cluster.name}" in Path(path).name},
    }


def listens(port: int) -> bool:
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


def chaos_daemon_and_guard(cluster: Cluster) -> list[psutil.Process]:
    titles = {f"kubette: {role} {cluster.name}" for role in ("chaos", "chaos-guard")}
    found = [
        each for each in psutil.process_iter(["cmdline"]) if " ".join(each.info["cmdline"] or ()).strip() in titles
    ]
    assert len(found) == len(titles)
    return found


def test_nothing_is_left(new_cluster: Callable[..., Cluster]) -> None:
    cluster = new_cluster("leaves")
    before = host(cluster)
    cluster.boot_prepared(workers=1)
    kubectl = cluster.kubectl
    kubectl("create", "deployment", "web", "--image=nginx", "--replicas=2")
    kubectl("create", "service", "nodeport", "web", "--tcp=80:80", "--node-port=30990")
    kubectl("rollout", "status", "deployment/web", "--timeout=60s")
    # The first process of a container does not hear a signal that it does not handle.
    deaf = {"name": "main", "image": "busybox", "command": ["sleep", "100000"]}
    spec = {"terminationGracePeriodSeconds": GRACE_S, "containers": [deaf]}
    kubectl.apply({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "deaf"}, "spec": spec})
    kubectl.wait("condition=Ready", "pod/deaf")
    inside, namespaces = of_cluster(cluster)
    assert len(inside) > 15
    assert len(namespaces) > 10
    assert listens(cluster.api_port)
    there = processes().keys()

    began = time.monotonic()
    cluster("down")
    assert time.monotonic() - began < GRACE_S, "it has waited for the grace period of a pod"
    after = processes()
    assert not inside & after.keys(), "processes that still run"
    # Of what has begun since nothing is ours, and it may have got the numbers of namespaces that are gone.
    assert not namespaces & set().union(*(after[pid] for pid in there & after.keys())), (
        "namespaces that are still there"
    )
    left = host(cluster)
    assert {kind: left[kind] - before[kind] for kind in left if left[kind] - before[kind]} == {}
    assert not listens(cluster.api_port)
    assert not listens(30990)
    assert cluster.status()["running"] is False

    # Of several at once, one removes the cluster and the others find none.
    purges = [
        subprocess.Popen(
            cluster.command("down", "--purge"), env=cluster.environment, stdout=PIPE, stderr=STDOUT, text=True
        )
        for _ in range(3)
    ]
    outputs = [purge.communicate()[0] for purge in purges]
    assert outputs.count('Cluster "leaves" was not running.\nCluster "leaves" removed.\n') == 1, outputs
    assert sum('no cluster "leaves" found' in output for output in outputs) == 2, outputs
    assert not any(cluster.home.iterdir())
    assert "leaves" not in cluster.kubeconfig.read_text()


@pytest.mark.batch
def test_commands_name_a_stopped_process_and_a_purge_succeeds(new_cluster: Callable[..., Cluster]) -> None:
    cluster = new_cluster("stopped")
    cluster.up("--machines-only", "--workers=1")
    cluster("chaos", "disk", "node01", "lose-unsynced")
    supervisor = psutil.Process(cluster.status()["pid"])
    with contextlib.ExitStack() as stack:

        def start(*words: str) -> subprocess.Popen[str]:
            command = cluster.command(*words)
            started = subprocess.Popen(command, env=cluster.environment, stdout=PIPE, stderr=STDOUT, text=True)
            stack.enter_context(started)
            stack.callback(started.kill)
            return started

        login = start("ssh", "node01", "--", "echo inside; sleep 1000")
        assert login.stdout.readline() == "inside\n"
        pager = stack.enter_context(
            subprocess.Popen(["tail", "-f", cluster.home / "stopped/cluster.json"], stdout=PIPE)
        )
        stack.callback(pager.kill)
        pager.stdout.readline()
        login_process = psutil.Process(login.pid)
        ours = [supervisor, *supervisor.children(), *chaos_daemon_and_guard(cluster)]
        ours += [login_process, *login_process.children(recursive=True)]
        for process in (*ours, psutil.Process(pager.pid)):
            process.suspend()

        for waiting in [start("status"), start("chaos", "heal")]:
            assert any(f"kill -CONT {supervisor.pid}" in line for line in waiting.stdout)
            waiting.kill()
        assert cluster("down", "--purge").endswith('Cluster "stopped" removed.\n')
        login.wait(30)
        assert psutil.wait_procs(ours, 30)[1] == []
        assert psutil.Process(pager.pid).status() == psutil.STATUS_STOPPED
