"""A container's /proc, /sys, /sys/fs/cgroup and /dev, laid out as containerd and runc lay them out.

The launcher calls this inside the container's mount namespace, before it mounts the volumes.
"""

import contextlib
import os
import stat
from typing import TYPE_CHECKING

from kubette.kernel import syscalls
from kubette.runtime.user_namespaces import membership
from kubette.runtime.user_namespaces.membership import UserNamespace
from kubette.stdx import host_paths, kmsg

if TYPE_CHECKING:
    from kubette.runtime.launch import specs

CGROUPS = "/sys/fs/cgroup"
DEVICES = ("null", "zero", "full", "random", "urandom", "tty")
_LINKS = {
    "fd": "/proc/self/fd",
    "stdin": "/proc/self/fd/0",
    "stdout": "/proc/self/fd/1",
    "stderr": "/proc/self/fd/2",
    "ptmx": "pts/ptmx",
}
_TTY_GROUP = 5
_QUIET = syscalls.MS_NOSUID | syscalls.MS_NODEV | syscalls.MS_NOEXEC


def mount_all(root: str, spec: "specs.Spec") -> None:
    """Mount the kernel's file systems below `root`, except where a volume takes their place."""
    volumes = {os.path.normpath(mount["target"]) for mount in spec["mounts"]}
    privileged = spec["privileged"]
    for name in ("proc", "sys", "dev"):
        os.makedirs(f"{root}/{name}", exist_ok=True)
    _mount_proc(f"{root}/proc")
    _mount_sys(f"{root}/sys", privileged)
    if CGROUPS not in volumes and os.path.isdir(root + CGROUPS):
        _mount_cgroups(root + CGROUPS, spec["cgroups"], privileged)
    if "/dev" not in volumes:
        _mount_dev(f"{root}/dev", privileged, spec["process"]["tty"], membership.of_process(spec["process"]))
        if spec["shm"] and "/dev/shm" not in volumes:
            syscalls.bind(spec["shm"], f"{root}/dev/shm")
            syscalls.mount("", f"{root}/dev/shm", "", syscalls.MS_PRIVATE | syscalls.MS_REC)


def _mount_proc(target: str) -> None:
    try:
        syscalls.mount("proc", target, "proc", _QUIET)
    except PermissionError:
        # In a user namespace the kernel refuses while parts of the machine's /proc are covered.
        if os.readlink("/proc/self") != str(os.getpid()):
            raise  # The machine's /proc would show the wrong processes.
        syscalls.bind("/proc", target)


def _mount_sys(target: str, privileged: bool) -> None:
    try:
        syscalls.mount("sysfs", target, "sysfs", _QUIET | (0 if privileged else syscalls.MS_RDONLY))
    except OSError:
        # Only the owner of the network namespace may mount a sysfs.
        syscalls.bind("/sys", target)
        if not privileged:
            syscalls.remount_readonly(target)


def _mount_cgroups(target: str, own_directories: list[str], privileged: bool) -> None:
    """Show the container its own cgroup, where runtimes such as the JVM look for their limits."""
    is_version_2 = os.path.exists(f"{CGROUPS}/cgroup.controllers")
    if own_directories and not is_version_2:
        _mount_hierarchies(target, own_directories, privileged)
        return
    # As under containerd, a privileged container on cgroup v2 sees the whole tree of the machine.
    if is_version_2 and not privileged:
        with contextlib.suppress(OSError):  # It then sees the machine's tree too.
            syscalls.unshare(syscalls.CLONE_NEWCGROUP)
            syscalls.mount("cgroup", target, "cgroup2", _QUIET)
            syscalls.remount_readonly(target)
            return
    with contextlib.suppress(OSError):  # The machine has no cgroups.
        syscalls.bind(CGROUPS, target)
        if not privileged:
            syscalls.remount_readonly_recursively(target)


def _mount_hierarchies(target: str, own_directories: list[str], privileged: bool) -> None:
    """Mount the hierarchies of cgroup v1, each with the container's own directory as its root."""
    syscalls.mount("tmpfs", target, "tmpfs", _QUIET, "mode=755")
    for directory in own_directories:
        hierarchy = directory.removeprefix(f"{CGROUPS}/").partition("/")[0]
        os.mkdir(f"{target}/{hierarchy}")
        syscalls.bind(directory, f"{target}/{hierarchy}", readonly=not privileged)
        if "," in hierarchy:
            for controller in hierarchy.split(","):
                os.symlink(hierarchy, f"{target}/{controller}")


def _mount_dev(dev: str, privileged: bool, has_terminal: bool, users: UserNamespace | None) -> None:
    syscalls.mount("tmpfs", dev, "tmpfs", syscalls.MS_NOSUID | syscalls.MS_STRICTATIME, "mode=755,size=65536k")
    # A copy would belong to the root of the pod's user namespace, and so open the machine's disks to it.
    provide = _bind_file if users else _copy_device
    for name in _devices_of_machine() if privileged else DEVICES:
        if os.path.exists(f"/dev/{name}"):
            provide(f"/dev/{name}", f"{dev}/{name}")
    if privileged and os.path.lexists(kmsg.PATH):
        _bind_file(kmsg.PATH, f"{dev}/kmsg")
    for name, target in _LINKS.items():
        os.symlink(target, f"{dev}/{name}")
    if os.path.exists("/proc/kcore"):
        os.symlink("/proc/kcore", f"{dev}/core")
    for name in ("pts", "mqueue", "shm"):
        os.mkdir(f"{dev}/{name}")
    _mount_pts(f"{dev}/pts", _TTY_GROUP + (users.root_gid if users else 0))
    with contextlib.suppress(OSError):  # Message queues are an option of the kernel.
        syscalls.mount("mqueue", f"{dev}/mqueue", "mqueue", _QUIET)
    if has_terminal:
        _bind_file(os.ttyname(0), f"{dev}/console")


def add_device(source: str, target: str) -> None:
    """Give the container a node for one of the machine's devices, with the same owner and mode."""
    directory = os.path.dirname(target)
    os.makedirs(directory, exist_ok=True)
    if os.path.lexists(target):
        # What is there may belong to a volume, so it is covered and not replaced.
        syscalls.bind(source, target)
    elif source == kmsg.PATH or os.statvfs(directory).f_flag & os.ST_NODEV:
        _bind_file(source, target)
    else:
        _copy_device(source, target)
    wanted = os.stat(source)
    made = os.stat(target)
    if (made.st_uid, made.st_gid) != (wanted.st_uid, wanted.st_gid):
        os.chown(target, wanted.st_uid, wanted.st_gid)


def _devices_of_machine() -> list[str]:
    """Return the device nodes below the machine's /dev, except those that each container has for itself."""
    found = []
    for directory, subdirectories, names in os.walk("/dev"):
        subdirectories[:] = set(subdirectories) - {"pts", "shm", "mqueue", os.path.basename(host_paths.UNLISTED_MOUNTS)}
        for name in set(names) - {"console", "kmsg", "ptmx"}:
            path = f"{directory}/{name}"
            mode = os.lstat(path).st_mode
            if stat.S_ISCHR(mode) or stat.S_ISBLK(mode):
                found.append(path.removeprefix("/dev/"))
    return found


def _copy_device(source: str, target: str) -> None:
    os.makedirs(os.path.dirname(target), exist_ok=True)
    status = os.stat(source)
    try:
        os.mknod(target, status.st_mode, status.st_rdev)
    except PermissionError:
        _bind_file(source, target)  # A user namespace may not create device nodes.
    else:
        os.chmod(target, stat.S_IMODE(status.st_mode))


def _bind_file(source: str, target: str) -> None:
    os.makedirs(os.path.dirname(target), exist_ok=True)
    os.close(os.open(target, os.O_CREAT | os.O_WRONLY, 0o644))
    syscalls.bind(source, target)


def _mount_pts(target: str, group: int) -> None:
    flags = syscalls.MS_NOSUID | syscalls.MS_NOEXEC
    options = "newinstance,ptmxmode=0666,mode=0620"
    try:
        syscalls.mount("devpts", target, "devpts", flags, f"{options},gid={group}")
    except OSError:
        # A user namespace with one id does not map the group tty.
        syscalls.mount("devpts", target, "devpts", flags, options)
