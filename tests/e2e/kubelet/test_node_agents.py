"""Programs that look after a node find its kernel log and its disks as on a server."""

import json
import re
import shlex
from pathlib import Path

import pytest

from harness.clusters.cluster import Cluster
from harness.processes.eventually import eventually
from harness.processes.kubectl import Kubectl

pytestmark = [pytest.mark.root, pytest.mark.style("kubeadm")]
needs_fuse = pytest.mark.skipif(not Path("/dev/fuse").exists(), reason="this computer has no FUSE")

# It reads as Go programs do, with edge-triggered epoll, and prints what each step has found.
READERS = r"""
import errno, json, os, select, signal, stat
assert stat.S_ISREG(os.stat("/dev/kmsg").st_mode), "a device could be the log of the host"

def read(fd, size=8192):
    try:
        return os.read(fd, size).decode().partition(";")[2]
    except OSError as error:
        return errno.errorcode[error.errno]

def write(text):
    with open("/dev/kmsg", "w") as log:
        log.write(text)

def interrupt(*_):
    signal.setitimer(signal.ITIMER_REAL, 0)
    raise OSError(errno.EINTR, "")

early, late, slow = (os.open("/dev/kmsg", os.O_RDONLY | os.O_NONBLOCK) for _ in range(3))
blocking = os.open("/dev/kmsg", os.O_RDONLY)
for fd in (late, slow, blocking):
    os.lseek(fd, 0, os.SEEK_END)
found = {"first": read(early), "at the end": read(late)}
poll = select.epoll()
poll.register(late, select.EPOLLIN | select.EPOLLET)
found["ready before"] = len(poll.poll(0))
if not os.fork():
    write("<3>one\n")
    write("two\n")
    os._exit(0)
found["blocking"] = [read(blocking), read(blocking)]
found["ready after"] = len(poll.poll(60))
found["late"] = [read(late), read(late, 5), read(late)]
signal.signal(signal.SIGALRM, interrupt)
try:
    signal.setitimer(signal.ITIMER_REAL, 0.1)
    found["interrupted"] = read(blocking)
except OSError:
    found["interrupted"] = "EINTR"
read(slow)
for _ in range(300):
    write("<7>" + "x" * 1000)
found["slow"] = [read(slow), len(read(slow))]
print(json.dumps(found))
"""
# node-exporter leaves out these mounts by default, and its usual manifests those of the pods.
UNLISTED_POINTS = re.compile(r"/(dev|proc|sys|var/lib/kubelet/pods/.+)($|/)")
UNLISTED_KINDS = ("nsfs", "overlay")


@needs_fuse
def test_each_reader_of_the_kernel_log_gets_each_record(cluster: Cluster) -> None:
    found = json.loads(cluster.typed("node02", f"kubette-python -c {shlex.quote(READERS)}"))
    assert found.pop("first") != "EAGAIN"
    assert found == {
        "at the end": "EAGAIN",
        "ready before": 0,
        "blocking": ["one\n", "two\n"],
        "ready after": 1,
        "late": ["one\n", "EINVAL", "EAGAIN"],
        "interrupted": "EINTR",
        "slow": ["EPIPE", 1001],
    }


@needs_fuse
def test_a_privileged_pod_follows_the_kernel_log_of_its_own_node(cluster: Cluster, kubectl: Kubectl) -> None:
    follower = {"image": "debian", "command": ["cat", "/dev/kmsg"], "securityContext": {"privileged": True}}
    mount = {"name": "log", "mountPath": "/dev/kmsg", "readOnly": True}
    spec = {
        "nodeName": "node01",
        "terminationGracePeriodSeconds": 1,
        "containers": [{"name": "plain", **follower}, {"name": "mounted", "volumeMounts": [mount], **follower}],
        "volumes": [{"name": "log", "hostPath": {"path": "/dev/kmsg", "type": "CharDevice"}}],
    }
    kubectl.apply({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "detector"}, "spec": spec})
    kubectl.wait("condition=Ready", "pod/detector")
    for machine in ("controlplane", "node01"):
        cluster.typed(machine, f"test -f /dev/kmsg && echo 'kernel: BUG: on {machine}' >> /dev/kmsg")
    for name in ("plain", "mounted"):
        log = eventually(lambda name=name: kubectl("logs", "detector", "-c", name), lambda log: "on node01" in log)
        assert "on controlplane" not in log
    eventually(lambda: "node01 kernel: BUG: on node01" in cluster.typed("node01", "journalctl -k"))


def test_monitoring_finds_one_writable_disk_and_may_look_at_every_mount(cluster: Cluster) -> None:
    mounts = [line.split() for line in cluster.on("node01", "cat", "/proc/1/mounts").splitlines()]
    listed = [one for one in mounts if one[2] not in UNLISTED_KINDS and not UNLISTED_POINTS.match(one[1])]
    disk = next(source for source, point, *_ in listed if point == "/")
    if disk != "tmpfs":
        assert [one[1] for one in listed if one[0] == disk and one[3].startswith("rw")] == ["/"]
    # The pods of other tests may go meanwhile.
    points = [one[1] for one in listed if not one[1].startswith("/run/containerd/")]
    cluster.on("node01", "setpriv", "--reuid=65534", "--regid=65534", "--clear-groups", "stat", "-f", *points)
