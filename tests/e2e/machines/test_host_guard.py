"""An administrator's commands on a machine of root's cluster, and in its privileged pods, do not reach the host.

These tests must be harmless even if the guard is broken. So they aim only at a file system and a loop device that they
have made, and give the calls for the whole kernel arguments that the kernel would refuse too.
"""

import os
import shlex
import subprocess
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import NamedTuple

import pytest

from e2e.controllers import test_workloads as workloads
from harness.clusters.cluster import Cluster
from harness.processes.eventually import eventually

pytestmark = [
    pytest.mark.root,
    pytest.mark.skipif(not Path("/dev/loop-control").exists(), reason="this computer has no loop devices"),
]

MACHINE = "controlplane"
POD = "admin"
SHARED = "the machine shares it with the host"
CALL = """
import ctypes, errno, os
libc = ctypes.CDLL(None, use_errno=True)
print(errno.errorcode[ctypes.get_errno()] if libc.{} == -1 else "done")
"""

Shell = Callable[[str], subprocess.CompletedProcess[str]]


class Disk(NamedTuple):
    device: str
    directory: Path


def on_host(*command: str | Path) -> str:
    return subprocess.run(command, check=True, capture_output=True, text=True).stdout.strip()


def attach_on_host(image: Path) -> str:
    on_host("truncate", "--size=8M", image)
    return on_host("losetup", "--find", "--show", image)


def call(expression: str) -> str:
    """Return the command line that calls a function of the C library, and prints the name of its error."""
    return f"kubette-python -c {shlex.quote(CALL.format(expression))}"


@pytest.fixture(scope="module")
def disk(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Disk]:
    """A file system of the host, of which the machine sees a directory as /data."""
    directory = tmp_path_factory.mktemp("disk")
    device = attach_on_host(tmp_path_factory.mktemp("image") / "image")
    on_host("mkfs.ext4", "-q", device)
    on_host("mount", device, directory)
    (directory / "shared").mkdir()
    yield Disk(device, directory)
    subprocess.run(["fsfreeze", "--unfreeze", directory], capture_output=True, check=False)
    on_host("umount", directory)
    on_host("losetup", "--detach", device)


@pytest.fixture(scope="module")
def guarded(
    disk: Disk, new_cluster: Callable[..., Cluster], tmp_path_factory: pytest.TempPathFactory
) -> Iterator[Cluster]:
    """A cluster whose machine has its root on a tmpfs that is made for it."""
    directory = tmp_path_factory.mktemp("home")
    on_host("mount", "-t", "tmpfs", "home", directory)
    cluster = new_cluster("guarded", directory)
    cluster.up("--workers=0", f"--mount={disk.directory}/shared:/data")
    volumes = [{"name": "data", "hostPath": {"path": "/data"}}]
    pod = workloads.pod(POD, command=["sleep", "1000"], volumes=volumes, terminationGracePeriodSeconds=0)
    pod["spec"]["containers"][0]["securityContext"] = {"privileged": True}
    pod["spec"]["containers"][0]["volumeMounts"] = [{"name": "data", "mountPath": "/data"}]
    cluster.kubectl.apply(pod)
    cluster.kubectl.wait("condition=Ready", f"pod/{POD}")
    yield cluster
    cluster.remove()
    on_host("umount", "--lazy", directory)


@pytest.fixture(params=["login", "service", "pod"])
def shell(request: pytest.FixtureRequest, guarded: Cluster, disk: Disk) -> Shell:
    """Runs a line in one of the places where root's commands run."""

    def run(line: str) -> subprocess.CompletedProcess[str]:
        if request.param == "pod":
            return guarded.kubectl.run("exec", POD, "--", "sh", "-c", line)
        prefix = ("systemd-run", "--quiet", "--pipe") if request.param == "service" else ()
        return guarded.run("ssh", MACHINE, "--", *prefix, "sh", "-c", line)

    assert int(run("stat -c %d /data").stdout) == disk.directory.stat().st_dev
    return run


def test_the_hosts_file_system_cannot_be_changed_as_a_whole(shell: Shell, disk: Disk) -> None:
    for line in (
        "fsfreeze --freeze /data && fsfreeze --unfreeze /data",
        "fstrim /data",
        "mount -o remount,ro /data",
        "cd /data && mount --no-canonicalize -o remount,ro .",
        "cd /data && umount --force /data",
        call("syscall(433, -100, b'/data', 0)"),  # fspick, with which newer versions of mount begin a remount
        call("ioctl(os.open('/data', 0), 0x8004587D, None)"),  # FS_IOC_SHUTDOWN
    ):
        assert SHARED in shell(line).stderr, line
    (disk.directory / "written").touch()


def test_the_root_of_a_machine_cannot_make_the_hosts_file_system_read_only(guarded: Cluster) -> None:
    assert os.path.ismount(guarded.directory)
    assert int(guarded.typed(MACHINE, "stat -c %d /")) == guarded.directory.stat().st_dev
    assert SHARED in guarded.refused(MACHINE, "mount -o remount,ro /")
    # The kernel takes this for a remount. It refuses, because the machine's logs are open for writing.
    assert "busy" in guarded.refused(MACHINE, "umount /")


def test_one_mount_of_the_hosts_file_system_can_be_made_read_only(shell: Shell, disk: Disk) -> None:
    done = shell("mount -o remount,bind,ro /data && ! touch /data/file && mount -o remount,bind,rw /data")
    assert done.returncode == 0, done.stderr


def test_own_file_systems_take_every_command(shell: Shell) -> None:
    steps = [
        "cd $(mktemp -d) && mkdir memory disk && truncate -s 8M image && mkfs.ext4 -q image",
        "mount -t tmpfs none memory && mount -o remount,ro memory && ! touch memory/file && umount --force memory",
        "mount -o loop image disk && fsfreeze --freeze disk && fsfreeze --unfreeze disk",
        "mount -o remount,ro disk && ! touch disk/file && umount disk",
        'losetup --find --show image >name && rm image && mkfs.ext4 -qF "`cat name`" && losetup --detach "`cat name`"',
    ]
    done = shell(" && ".join(steps))
    assert done.returncode == 0, done.stderr


def test_the_hosts_loop_device_is_out_of_reach_while_it_is_attached(shell: Shell, tmp_path: Path) -> None:
    device = attach_on_host(tmp_path / "image")
    number = os.stat(device).st_rdev
    try:
        eventually(lambda: "No such device" in shell(f"blockdev --getsize64 {device}").stderr)
        assert shell(f"echo written | dd of={device}").returncode
        node = f"mknod /dev/node b {os.major(number)} {os.minor(number)}"
        detach = call("ioctl(os.open('/dev/node', 0), 0x4C01)")
        assert "another machine has attached it" in shell(f"{node} && {detach}; rm /dev/node").stderr
    finally:
        on_host("losetup", "--detach", device)
    assert not any((tmp_path / "image").read_bytes()[:100])


def test_the_whole_kernel_cannot_be_changed(shell: Shell) -> None:
    for expression in (
        "swapon(b'/no/such', 0)",
        "swapoff(b'/no/such')",
        "klogctl(8, None, 99)",  # There is no such level for the console.
        "klogctl(10, None, 0)",  # This asks for the size of the host's log.
        "mount(b'none', b'/no/such', b'binfmt_misc', 0, None)",
    ):
        assert shell(call(expression)).stdout == "EPERM\n", expression
    assert shell("! test -w /proc/sys/vm/swappiness && ! test -w /sys/class/mem/null/uevent").returncode == 0
    assert shell("! test -f /proc/kmsg && test $(stat -c %t:%T /dev/kmsg) != 1:b").returncode == 0
    assert shell("test -w /proc/sys/net/ipv4/ip_forward").returncode == 0
    assert "settings of the host's kernel" in shell("mount -o remount,rw /proc/sys").stderr


def test_a_machine_has_its_own_node_for_dev_null(guarded: Cluster) -> None:
    assert int(guarded.typed(MACHINE, "stat -c %d /dev/null")) != os.stat("/dev/null").st_dev


def test_only_a_container_that_could_harm_the_host_has_a_filter(guarded: Cluster) -> None:
    guarded.kubectl.apply(workloads.pod("plain", command=["sleep", "1000"], terminationGracePeriodSeconds=0))
    guarded.kubectl.wait("condition=Ready", "pod/plain")
    line = "grep -h Seccomp_filters: /proc/1/status /proc/self/status"
    inherited = int(on_host("grep", "Seccomp_filters:", "/proc/self/status").split()[1])
    assert guarded.kubectl.exec("plain", line).split()[1::2] == [str(inherited)] * 2
    assert guarded.kubectl.exec(POD, line).split()[1::2] == [str(inherited + 1)] * 2


def test_a_machine_keeps_its_loop_device_through_a_reboot(guarded: Cluster) -> None:
    attach = "truncate -s 8M /var/disk && losetup --find --show /var/disk && rm /var/disk"
    device = guarded.typed(MACHINE, attach).strip()
    try:
        guarded("machine", "reboot", MACHINE)
        assert guarded.typed(MACHINE, f"blockdev --getsize64 {device}") == f"{8 << 20}\n"
    finally:
        on_host("losetup", "--detach", device)


def test_a_purge_removes_what_a_machine_has_made_immutable(guarded: Cluster) -> None:
    if guarded.run("ssh", MACHINE, "--", "chattr +i /etc/hosts /etc && chattr +a /var/log").returncode:
        pytest.skip("this kernel's tmpfs has no attributes")
    guarded("down", "--purge")
    assert not (guarded.home / guarded.name).exists()
