"""More scenarios for the machine of test_runtime.py: the mounts, identity and rights that a process gets."""

import contextlib
import os
import pwd
import resource
import signal
from pathlib import Path

from component.runtime.runtime_scenarios import process_of, refusal, scenario
from kubette.cri import api_pb2 as cri
from kubette.init.commands.bus import Bus, BusError
from kubette.kernel import syscalls
from kubette.runtime.launch import kernel_mounts


def _mounts(pid, below=""):
    """Return `ro` or `rw` and the type of the topmost mount at each point."""
    rows = [line.split() for line in Path(f"/proc/{pid}/mounts").read_text().splitlines()]
    return {row[1].removeprefix(below): f"{row[3][:2]} {row[2]}" for row in rows if row[1].startswith(below)}


def _tmpfs(path):
    os.makedirs(path)
    syscalls.mount("none", path, "tmpfs", 0)


def _status(pid, *names):
    fields = dict(line.split(":", 1) for line in Path(f"/proc/{pid}/status").read_text().splitlines())
    return [fields[name].split()[0] for name in names]


@scenario
def a_confined_container_can_write_only_to_its_devices_and_processes(node):
    pod = node.sandbox("confined", cri.NamespaceOption(pid=cri.POD))
    security = {"readonly_rootfs": True, "masked_paths": ["/proc/tty", "/proc/version", "/gone"], "seccomp": {}}
    container = node.container(pod, "busybox", "sleep", "1000", working_dir="/new/place", security=security)
    pid = process_of(node, container)
    mounts = _mounts(pid)
    writable = {point for point, kind in mounts.items() if kind.startswith("rw") and not point.startswith("/usr/")}
    assert writable == {"/proc", "/proc/version", "/dev", "/dev/pts", "/dev/mqueue", "/dev/shm"}, mounts
    kinds = [mounts[point] for point in ("/sys", "/sys/fs/cgroup", "/proc/sys", "/proc/tty", "/usr")]
    assert kinds == ["ro sysfs", "ro tmpfs", "ro proc", "ro tmpfs", "ro overlay"], kinds
    script = "pwd; umask; stat -c %a / /usr /tmp /etc/passwd /dev/null; stat -fc %b*%S /dev/shm; tail -1 /etc/hosts"
    *seen, shm, address, name = node.exec(container, "sh", "-c", script).stdout.decode().split()
    assert seen == ["/new/place", "0022", "755", "755", "1777", "644", "666"], seen
    assert shm == f"{(64 << 20) // resource.getpagesize()}*{resource.getpagesize()}"
    assert (address, name) == (node.address(pod[0]), "confined")
    devices = set(os.listdir(f"/proc/{pid}/root/dev")) - {"core"}
    assert devices == {*kernel_mounts.DEVICES, "fd", "stdin", "stdout", "stderr", "ptmx", "pts", "mqueue", "shm"}
    seen = _status(pid, "NSsid", "Seccomp", "SigIgn", "CapEff")
    assert seen == [str(pid), "2", "0" * 16, "00000000a00425fb"], seen

    pause = int(next(Path("/run/containerd").glob(f"*/*/{pod[0]}/pid_file")).read_text())
    seen = _status(pause, "NSsid", "Uid", "Gid", "Groups", "CapBnd", "SigIgn")
    assert seen == [str(pause), "65535", "65535", "65535", "0" * 16, f"{1 << signal.SIGCHLD - 1:016x}"], seen
    assert [os.readlink(fd) for fd in Path(f"/proc/{pause}/fd").iterdir()] == ["/dev/null"] * 3
    assert (_mounts(pause)["/"], _mounts(pause)["/usr"][:2]) == ("ro tmpfs", "ro")
    for kind in ("ipc", "uts", "net"):
        own, of_pod, of_machine = (os.readlink(f"/proc/{one}/ns/{kind}") for one in (pid, pause, "self"))
        assert own == of_pod != of_machine, kind
    node.remove(pod[0])
    assert pod[0] not in Path("/proc/mounts").read_text()
    assert not list(Path("/run/containerd").glob(f"*/sandboxes/{pod[0]}"))


@scenario
def later_mounts_travel_as_each_volumes_propagation_says(node):
    _tmpfs("/run/shared")
    syscalls.mount("", "/run/shared", "", syscalls.MS_SHARED)
    _tmpfs("/run/shared/early")
    volumes = {
        "private": {"readonly": True},
        "recursive": {"readonly": True, "recursive_read_only": True},
        "slave": {"propagation": cri.PROPAGATION_HOST_TO_CONTAINER},
        "both": {"propagation": cri.PROPAGATION_BIDIRECTIONAL},
    }
    mounts = [{"host_path": "/run/shared", "container_path": f"/v/{name}", **more} for name, more in volumes.items()]
    pod = node.sandbox("propagation")
    container = node.container(pod, "busybox", "sleep", "1000", mounts=mounts, security={"privileged": True})
    _tmpfs("/run/shared/late")
    seen = _mounts(process_of(node, container), "/v/")
    assert {point for point in seen if point.endswith("/late")} == {"slave/late", "both/late"}
    assert {point for point in seen if seen[point] == "ro tmpfs"} == {"private", "recursive", "recursive/early"}
    node.exec(container, "sh", "-c", "for v in slave both; do mkdir /v/$v/$v; mount -t tmpfs none /v/$v/$v; done")
    assert _mounts("self", "/run/shared/").keys() == {"early", "late", "both"}
    assert not _mounts(process_of(node, container), "/proc/")
    node.remove(pod[0])


@scenario
def a_start_names_the_mount_directory_or_sysctl_that_it_failed_on(node):
    os.symlink("/gone", "/run/dangling")
    pod = node.sandbox("unmountable")
    for settings, message in (
        ({"mounts": [{"host_path": "/run/dangling", "container_path": "/v"}]}, '"/v": no such file or directory'),
        ({"mounts": [{"host_path": "/run/netns", "container_path": "/etc/passwd/v"}]}, "make mountpoint: not a dir"),
        ({"mounts": [{"host_path": "/run/netns", "container_path": "/etc/passwd"}]}, "not a directory"),
        ({"working_dir": "/etc/passwd"}, 'chdir to cwd ("/etc/passwd")'),
    ):
        container = node.create(pod, "busybox", "true", **settings)
        error = node.runtime.StartContainer.future(cri.StartContainerRequest(container_id=container)).exception()
        assert message in error.details(), error.details()
        node.runtime.RemoveContainer(cri.RemoveContainerRequest(container_id=container))
    node.remove(pod[0])
    error = refusal(lambda: node.sandbox("mistuned", sysctls={"net.ipv4.gone": "1"}))
    assert "write sysctl key net.ipv4.gone: no such file" in error.details()


@scenario
def a_container_sees_its_own_directory_of_each_cgroup_hierarchy(node):
    own = "/sys/fs/cgroup/cpu,cpuacct/pod"  # This machine has a tmpfs there.
    os.makedirs(f"{own}/mine")
    spec = {"mounts": [{"target": "/dev/"}], "privileged": False, "cgroups": [own]}
    _tmpfs("/run/tree")
    kernel_mounts.mount_all("/run/tree", spec)
    assert os.listdir("/run/tree/sys/fs/cgroup/cpuacct") == ["mine"]
    assert _mounts("self", "/run/tree/") == {
        "proc": "rw proc",
        "sys": "ro sysfs",
        "sys/fs/cgroup": "rw tmpfs",
        "sys/fs/cgroup/cpu,cpuacct": "ro tmpfs",
    }
    syscalls.umount("/run/tree")


@scenario
def init_runs_a_service_as_its_user_who_may_only_look_at_init(node):
    """This needs more users than the one of `init_box`."""
    cpu = min(os.sched_getaffinity(0))
    properties = {"Type": "exec", "ExecStart": ["/bin/sleep", "1000"], "User": "nobody", "CPUAffinity": cpu}
    pid = Bus().call("StartTransientUnit", name="humble.service", properties=properties)["MainPID"]
    user = pwd.getpwnam("nobody")
    seen = _status(pid, "Uid", "Gid", "Groups", "Cpus_allowed_list")
    assert seen == list(map(str, (user.pw_uid, user.pw_gid, user.pw_gid, cpu))), seen
    os.seteuid(user.pw_uid)
    try:
        of_user = Bus()
    finally:
        os.seteuid(0)
    with contextlib.suppress(BusError):
        of_user.call("StopUnit", name="humble.service")
    assert of_user.call("GetUnit", name="humble.service")["MainPID"] == pid
    Bus().call("StopUnit", name="humble.service")
