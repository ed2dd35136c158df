"""Disk faults reach what real containers write, and neither they nor wrong clocks outlast the cluster's power."""

import dataclasses
import os
import signal
import time

import psutil
import pytest

from harness.images import debian_images
from harness.images.oci_images import Layout, skopeo
from harness.processes.eventually import eventually
from kubette.cluster.clock.api import Clock
from kubette.machines import layout

pytestmark = pytest.mark.needs("skopeo")

# The files that a container can write, by the directory in which it sees them.
ON_DISK = {"/tmp", "/scratch", "/claim", "/shared", "/host", "/part"}
IN_MEMORY = {"/memory", "/dev/shm"}
SYNC_METHODS = ("fsync", "fdatasync", "open_sync", "open_datasync")


@pytest.fixture(scope="module")
def own(new_cluster, tmp_path_factory):
    made = new_cluster("disks")
    made.up("--workers=1")
    folder = tmp_path_factory.mktemp("images")
    for build, name in ((debian_images.busybox, "writer"), (debian_images.postgres, "database")):
        skopeo("copy", build(Layout(folder / name)), f"docker-archive:{folder}/{name}.tar:{name}:1")
        made("load", f"{folder}/{name}.tar")
    made.kubectl.wait("create", "serviceaccount/default")
    yield made
    made.remove()


def pod(name, container, **spec):
    spec = {"containers": [{"name": "main", **container}], "terminationGracePeriodSeconds": 0, **spec}
    return {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name}, "spec": spec}


def claim(name, mode):
    spec = {"accessModes": [mode], "resources": {"requests": {"storage": "1Mi"}}}
    spec["storageClassName"] = "shared" if mode == "ReadWriteMany" else "standard"
    return {"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": name}, "spec": spec}


@pytest.fixture(scope="module")
def writer(own):
    """A pod that is not root, has the default seccomp profile, and mounts every kind of volume."""
    own.typed("node01", "mkdir -m 777 /srv/host /srv/host/part")
    volumes = [
        {"name": "scratch", "emptyDir": {}},
        {"name": "memory", "emptyDir": {"medium": "Memory"}},
        {"name": "claim", "persistentVolumeClaim": {"claimName": "own"}},
        {"name": "shared", "persistentVolumeClaim": {"claimName": "shared"}},
        {"name": "host", "hostPath": {"path": "/srv/host"}},
    ]
    mounts = [{"name": volume["name"], "mountPath": f"/{volume['name']}"} for volume in volumes]
    mounts.append({"name": "host", "mountPath": "/part", "subPath": "part"})
    container = {"image": "writer:1", "command": ["sleep", "3600"], "volumeMounts": mounts}
    security = {"runAsUser": 1000, "seccompProfile": {"type": "RuntimeDefault"}}
    own.kubectl.apply(
        claim("own", "ReadWriteOnce"),
        claim("shared", "ReadWriteMany"),
        pod("writer", container, volumes=volumes, securityContext=security),
    )
    own.kubectl.wait("condition=Ready", "pod/writer")
    return "writer"


def refusing(own, pod_name, error):
    """Return the directories in which a write fails with this error."""
    folders = " ".join(ON_DISK | IN_MEMORY)
    script = f'for each in {folders}; do echo "$each $(date 2>&1 | dd of=$each/file conv=fsync 2>&1 | head -1)"; done'
    return {line.split()[0] for line in own.kubectl.exec(pod_name, script).splitlines() if error in line}


@pytest.mark.parametrize(
    ("mode", "error"), [("full", "No space left"), ("read-only", "Read-only"), ("fsync-fails", "Input/output")]
)
@pytest.mark.logs("no space left|read-only file system|input/output error")
def test_a_bad_disk_reaches_all_that_a_container_keeps_on_it(own, writer, mode, error):
    own("chaos", "disk", "w1", mode)
    assert refusing(own, writer, error) == ON_DISK
    own.typed("controlplane", "date > /root/file && sync /root/file")
    own("chaos", "heal")
    assert refusing(own, writer, error) == set()


@pytest.mark.parametrize(
    ("path", "reached"),
    [("/srv/host", {"/host", "/part"}), ("/srv/host/part", {"/part"}), ("/var/local-path-provisioner", {"/claim"})],
)
def test_a_path_of_the_machine_is_bad_wherever_it_is_mounted(own, writer, path, reached):
    own("chaos", "disk", "w1", "full", f"--path={path}")
    assert refusing(own, writer, "No space left") == reached
    own("chaos", "heal")


def test_a_directory_in_memory_is_refused(own):
    refused = own.run("chaos", "disk", "w1", "full", "--path=/tmp")
    assert "/tmp is not on the machine's disk, but on a tmpfs" in refused.stderr
    assert own("chaos", "list") == "No faults in force.\n"


def test_a_container_that_starts_during_the_fault_meets_it(own, writer):
    own("chaos", "disk", "w1", "full", "--path=/srv/host")
    mounts = [{"name": "host", "mountPath": "/host"}]
    container = {"image": "writer:1", "command": ["sh", "-c", "echo some > /host/late"], "volumeMounts": mounts}
    own.kubectl.apply(pod("late", container, volumes=[{"name": "host", "hostPath": {"path": "/srv/host"}}]))
    eventually(lambda: "No space left" in own.kubectl.run("logs", "late", "--previous").stdout)
    assert own.typed("node01", "cat /srv/host/late") == ""
    own("chaos", "heal")
    own.kubectl("delete", "pod", "late")


@pytest.mark.parametrize("method", SYNC_METHODS)
def test_postgresql_notices_that_syncs_are_slow_or_fail(own, method):
    def commit():
        return own.kubectl.run("exec", name, "--", "psql", "-U", "postgres", "-c", "create table t (); drop table t")

    def previous_logs():
        return own.kubectl.run("logs", name, "--previous").stdout

    name = method.replace("_", "-")
    container = {
        "image": "database:1",
        "args": ["postgres", "-c", f"wal_sync_method={method}"],
        "env": [{"name": "POSTGRES_PASSWORD", "value": "x"}],
    }
    own.kubectl.apply(pod(name, container))
    eventually(lambda: commit().returncode == 0, timeout_s=180)
    own("chaos", "disk", "w1", "slow", "--delay=2s", "--path=/var/lib/containerd")
    began = time.monotonic()
    assert commit().returncode == 0
    assert time.monotonic() - began >= 2
    assert "of postgres" in own("chaos", "heal")
    own("chaos", "disk", "w1", "fsync-fails", "--path=/var/lib/containerd")
    refused = commit()
    own("chaos", "heal")
    assert refused.returncode != 0
    # A background process of the server may have met the error before this commit.
    assert "Input/output error" in refused.stderr + own.kubectl("logs", name) + previous_logs()
    own.kubectl("delete", "pod", name)


def own_processes(own, title):
    """Return the processes with this title that belong to the cluster's supervisor."""
    children = psutil.Process(own.status()["pid"]).children()
    return [child for child in children if " ".join(child.cmdline()).startswith(title)]


@pytest.mark.logs("Tracer ended")
def test_the_list_shows_a_fault_that_has_stopped_holding(own):
    own.typed("node01", "echo intact > /root/note")
    own("chaos", "disk", "w1", "flip", "--path=/root/note")
    own.typed("node01", "echo 12345678 > /root/note")
    own("chaos", "disk", "w1", "full", "--path=/root")
    (tracer,) = own_processes(own, "kubette: tracer of node01")
    tracer.kill()
    eventually(lambda: "the tracer of node01 has died" in own("chaos", "list"))
    assert "/root/note has been overwritten" in own("chaos", "list")
    own.typed("node01", "date > /root/file")
    own("chaos", "clock", "w1", "+2s")
    clock = Clock(layout.Layout(own.home / own.name))
    clock.skew("w1")
    assert "the clock of node01 has been set since" in own("chaos", "list")
    own("chaos", "heal")
    assert clock.offset("w1") == 0
    own("chaos", "disk", "w1", "full", "--path=/root")
    assert "No space left" in own.refused("node01", "date > /root/file")
    own("machine", "reboot", "node01")
    eventually(lambda: own("chaos", "list") == "No faults in force.\n")


def chaos_daemons(own):
    """Return the chaos daemon and its guard. Both have the cluster's directory in their environment."""
    found = []
    for process in psutil.process_iter(["cmdline", "environ"]):
        is_ours = (process.info["environ"] or {}).get("KUBETTE_HOME") == str(own.home)
        if is_ours and " ".join(process.info["cmdline"] or ()).startswith("kubette: chaos"):
            found.append(process)
    assert found
    return found


def state_of(cluster):
    """Return how many minutes the worker's clock is ahead, and the content of two of its files."""
    now, *contents = cluster.typed("node01", "date +%s; cat /root/flipped /root/cut").split()
    return round((int(now) - time.time()) / 60), *contents


def test_no_fault_reaches_a_fork_or_outlasts_a_power_cut(own, tmp_path):
    own.typed("node01", "echo whole > /root/flipped; echo whole > /root/cut")
    own("chaos", "clock", "w1", "+10m")
    own("chaos", "disk", "w1", "flip", "--path=/root/flipped", "--offset=1", "--seed=1")
    own("chaos", "disk", "w1", "cut", "--path=/root/cut", "--bytes=3")
    own("chaos", "disk", "w1", "full", "--path=/root")
    assert "a fault has damaged /root/cut on node01" in own.run("export", str(tmp_path / "export")).stderr
    copy = dataclasses.replace(own, name="disks-copy")
    try:
        own("fork", copy.name, timeout_s=300)
        assert state_of(copy) == (0, "whole", "whole")
    finally:
        copy("down", "--purge")
    own.typed("node01", "! grep -q whole /root/flipped /root/cut")
    assert "No space left" in own.refused("node01", "date > /root/file")

    daemons = chaos_daemons(own)
    for daemon in daemons:
        daemon.suspend()
    os.kill(own.status()["pid"], signal.SIGKILL)
    for daemon in daemons:
        daemon.kill()
    eventually(lambda: not own.is_running())
    own.up()
    assert state_of(own) == (0, "whole", "whole")
    assert own("chaos", "list") == "No faults in force.\n"
