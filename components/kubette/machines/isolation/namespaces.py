"""Sets up the namespaces and mounts of machines, and explains why a host may forbid them.

The failure that users meet most is a host without user namespaces. `explain_refusal` gives its cause and remedy.
"""

import contextlib
import os
import pwd
import re
import shutil
import socket
import subprocess
import time
from collections.abc import Callable, Iterator
from pathlib import Path

from kubette.component_base.installation import interpreter
from kubette.kernel import syscalls
from kubette.kernel.syscalls import (
    CLONE_NEWIPC,
    CLONE_NEWNET,
    CLONE_NEWNS,
    CLONE_NEWPID,
    CLONE_NEWUSER,
    CLONE_NEWUTS,
)
from kubette.machines.isolation import apparmor
from kubette.stdx import forking

SUBORDINATE_IDS_MIN = 65536  # a range worth mapping holds every id up to `nobody`

# These capabilities control the host's hardware, clock, drivers and modules. No machine needs them.
CAPABILITIES_DROPPED = {
    "CAP_SYS_MODULE": 16,
    "CAP_SYS_RAWIO": 17,
    "CAP_SYS_TIME": 25,
    "CAP_MKNOD": 27,
    "CAP_WAKE_ALARM": 35,
    "CAP_BLOCK_SUSPEND": 36,
}


@contextlib.contextmanager
def _errors_of(call: str) -> Iterator[None]:
    """Word a failure as the host's own tools do, and not as runc does. Users search for that text."""
    try:
        yield
    except OSError as error:
        raise OSError(error.errno, f"{call}: {os.strerror(error.errno or 0)}") from None


def unshare(flags: int) -> None:
    """Move the calling thread into new namespaces (CLONE_NEWPID: its next children)."""
    with _errors_of("unshare"):
        syscalls.unshare(flags)


def setns(fd: int, kind: int) -> None:
    """Move the calling thread into the namespace that `fd` refers to."""
    with _errors_of("setns"):
        syscalls.setns(fd, kind)


def reset_uptime() -> None:
    """Give our later children a time namespace whose uptime and monotonic clock begin now. Raises OSError."""
    release = tuple(map(int, re.findall(r"\d+", os.uname().release)[:2]))
    if release < (5, 11):
        raise OSError("before Linux 5.11, it would make the times in `ps` wrong")
    unshare(syscalls.CLONE_NEWTIME)
    offsets = Path("/proc/self/timens_offsets")
    lines = []
    # The host may be in a time namespace itself, and an offset counts from the kernel's own clock.
    inherited = offsets.read_text().splitlines()
    for clock, line in zip((time.CLOCK_MONOTONIC, time.CLOCK_BOOTTIME), inherited, strict=False):
        seconds, nanoseconds = map(int, line.split()[1:])
        offset_ns = seconds * 10**9 + nanoseconds - time.clock_gettime_ns(clock)
        lines.append(f"{clock} {offset_ns // 10**9} {offset_ns % 10**9}\n")
    offsets.write_text("".join(lines))


def join_user_namespace(pid: int) -> None:
    """Move this process, which must have no threads, into another process's user namespace for good."""
    with open(f"/proc/{pid}/ns/user") as namespace:
        if not os.path.samefile(namespace.fileno(), "/proc/self/ns/user"):
            setns(namespace.fileno(), CLONE_NEWUSER)


def join_network(path: str, owner_pid: int) -> None:
    """Move this process into a network namespace for good. `owner_pid` is in the user namespace that owns it."""
    with open(path) as namespace:
        join_user_namespace(owner_pid)
        setns(namespace.fileno(), CLONE_NEWNET)


def mount(source: str | Path, target: str | Path, fstype: str = "", flags: int = 0, data: str = "") -> None:
    with _errors_of(f"mount {fstype or 'bind'} on {target}"):
        syscalls.mount(source, target, fstype, flags, data)


def bind(source: str | Path, target: str | Path, read_only: bool = False) -> None:
    """Bind-mount `source` recursively at `target`."""
    # The bind is always recursive, because in a user namespace the kernel refuses to uncover what a submount hides.
    mount(source, target, flags=syscalls.MS_BIND | syscalls.MS_REC)
    if read_only:
        make_read_only(target)


def make_read_only(target: str | Path) -> None:
    """Make a mount, and those below it where the kernel can (5.12 and later), read-only."""
    with contextlib.suppress(OSError):
        syscalls.set_tree_readonly(target)
        return
    # A remount has to repeat the flags the mount already has: they are locked in a user namespace.
    kept = os.statvfs(target).f_flag & (syscalls.MS_NOSUID | syscalls.MS_NODEV | syscalls.MS_NOEXEC)
    mount("none", target, flags=syscalls.MS_REMOUNT | syscalls.MS_BIND | syscalls.MS_RDONLY | kept)


def pivot_root(new_root: str | Path) -> None:
    """Make `new_root` (a mount point) the root, and let go of the old one."""
    with _errors_of("pivot_root"):
        syscalls.pivot_root(new_root)


def set_hostname(name: str) -> None:
    socket.sethostname(name)


def die_with_parent(signal_number: int) -> None:
    """Have the kernel send this signal to the calling process when its parent is gone."""
    syscalls.prctl(syscalls.PR_SET_PDEATHSIG, signal_number)


def adopt_orphans() -> None:
    """Become the parent of descendants whose own parent ends."""
    syscalls.prctl(syscalls.PR_SET_CHILD_SUBREAPER, 1)


def drop_capability_bound(capability: int) -> None:
    """Deny this capability to every program that is executed from now on."""
    with contextlib.suppress(OSError):
        syscalls.prctl(syscalls.PR_CAPBSET_DROP, capability)


def drop_capabilities(but: str = "") -> None:
    """Deny the capabilities that reach the host's hardware and clock to all programs executed from now on."""
    if is_hosts_root():
        for name in CAPABILITIES_DROPPED.keys() - {but}:
            drop_capability_bound(CAPABILITIES_DROPPED[name])


def make_mounts_private() -> None:
    """Stop new mounts from spreading between this mount namespace and others."""
    mount("none", "/", flags=syscalls.MS_REC | syscalls.MS_PRIVATE)


def is_hosts_root() -> bool:
    """Return whether root here is the host's own, which no user namespace restrains."""
    return Path("/proc/self/uid_map").read_text().split() == ["0", "0", "4294967295"]


def enter_user_namespace() -> None:
    """Enter a new user namespace as its root, which gives an ordinary user the right to create the other namespaces.

    The kernel refuses this to a process with threads. If `newuidmap` and a subordinate range exist, further IDs are
    mapped too, so that pods can run as other users.
    """
    uid = os.geteuid()
    gid = os.getegid()
    ranges = subordinate_ranges(uid)
    helper = _start_id_mapper(os.getpid(), uid, gid, *ranges) if ranges else None
    unshare(CLONE_NEWUSER)
    if helper is not None and helper():
        return
    Path("/proc/self/setgroups").write_text("deny")  # The kernel requires this before an unprivileged gid_map.
    Path("/proc/self/uid_map").write_text(f"0 {uid} 1")
    Path("/proc/self/gid_map").write_text(f"0 {gid} 1")


def subordinate_ranges(uid: int) -> tuple[tuple[int, int], tuple[int, int]] | None:
    """Return the user's (start, count) in /etc/subuid and /etc/subgid, when there are programs to map them."""
    if shutil.which("newuidmap") is None or shutil.which("newgidmap") is None:
        return None
    found = []
    for path in ("/etc/subuid", "/etc/subgid"):
        try:
            lines = Path(path).read_text().splitlines()
            names = {str(uid), pwd.getpwuid(uid).pw_name}
        except (OSError, KeyError):
            return None
        parts = (line.split(":") for line in lines if re.fullmatch(r"[^:]+:\d+:\d+\s*", line))
        fitting = [
            (int(start), int(count))
            for name, start, count in parts
            if name in names and int(count) >= SUBORDINATE_IDS_MIN
        ]
        if not fitting:
            return None
        found.append(fitting[0])
    return found[0], found[1]


def _start_id_mapper(pid: int, uid: int, gid: int, uids: tuple[int, int], gids: tuple[int, int]) -> Callable[[], bool]:
    """Fork a child that stays outside the new user namespace, because only there may it map several IDs.

    Return a function that lets the child do so, and returns whether it succeeded.
    """
    go_read, go_write = os.pipe()

    def map_ranges() -> None:
        os.close(go_write)
        os.read(go_read, 1)
        for program, own, (start, count) in (("newuidmap", uid, uids), ("newgidmap", gid, gids)):
            subprocess.run(
                [program, str(pid), "0", str(own), "1", "1", str(start), str(count)],
                check=True,
                stderr=subprocess.DEVNULL,
            )

    child = forking.start(map_ranges)
    os.close(go_read)

    def go() -> bool:
        os.write(go_write, b"1")
        os.close(go_write)
        return os.waitpid(child, 0)[1] == 0

    return go


def try_inside(work: Callable[[], str]) -> str:
    """Call `work` in a child that has namespaces like a machine's. Return its result, or the error that it met."""
    read, write = os.pipe()

    def attempt() -> None:
        try:
            if os.geteuid() != 0:
                enter_user_namespace()
            unshare(CLONE_NEWNS | CLONE_NEWNET | CLONE_NEWUTS | CLONE_NEWIPC | CLONE_NEWPID)
            make_mounts_private()
            os.write(write, work().encode())
        except Exception as error:
            os.write(write, str(getattr(error, "strerror", None) or error).encode())

    child = forking.start(attempt)
    os.close(write)
    with os.fdopen(read) as results:
        result = results.read()
    os.waitpid(child, 0)
    return result


def probe() -> str:
    """Try what a machine needs. Return what is forbidden, with the remedy, or an empty string."""

    def mount_something() -> str:
        mount("none", "/tmp", "tmpfs")
        return ""

    refusal = try_inside(mount_something)
    if not refusal:
        return ""
    program = interpreter.installed_program("kubette", "kubette")
    return explain_refusal(refusal, read_switches(), os.geteuid() == 0, str(program))


SWITCHES = (
    "kernel/unprivileged_userns_clone",
    "user/max_user_namespaces",
    "kernel/apparmor_restrict_unprivileged_userns",
)


def read_switches() -> dict[str, str]:
    """Return those settings of this kernel that can forbid user namespaces."""
    found = {}
    for name in SWITCHES:
        with contextlib.suppress(OSError):
            found[name] = Path("/proc/sys", name).read_text().strip()
    with contextlib.suppress(OSError):
        found["apparmor_profile"] = Path("/proc/self/attr/apparmor/current").read_text().strip()
    return found


def _is_confined_on_host(profile: str) -> bool:
    """Return whether AppArmor enforces a profile that is not a container engine's."""
    return profile.endswith("(enforce)") and not profile.startswith(("docker-", "containers-", "cri-", "lxc-"))


def explain_refusal(refusal: str, switches: dict[str, str], is_root: bool, program: str = "kubette") -> str:
    """Say what forbids machines on this host, and how to allow them. `refusal` is the failed call."""
    if is_root:
        cause = "root here lacks capabilities (this looks like a container)"
        remedy = "start the container with --privileged, or run kubette on the host as an ordinary user"
    elif switches.get("user/max_user_namespaces") == "0":
        cause = "user.max_user_namespaces is 0"
        remedy = "sudo sysctl -w user.max_user_namespaces=65536"
    elif switches.get("kernel/unprivileged_userns_clone") == "0":
        cause = "kernel.unprivileged_userns_clone is 0"
        remedy = "sudo sysctl -w kernel.unprivileged_userns_clone=1"
    elif switches.get("kernel/apparmor_restrict_unprivileged_userns") == "1":
        cause = "AppArmor restricts user namespaces (kernel.apparmor_restrict_unprivileged_userns is 1)"
        for_all = "sudo sysctl -w kernel.apparmor_restrict_unprivileged_userns=0"
        remedy = f"`{apparmor.install_command(program)}` for kubette alone, or `{for_all}` for every program"
    elif _is_confined_on_host(switches.get("apparmor_profile", "")):
        cause = f"this process runs under the AppArmor profile {switches['apparmor_profile']}"
        remedy = apparmor.install_command(program)
    else:
        cause = "user namespaces are forbidden here (a container's seccomp profile, or a kernel without CONFIG_USER_NS)"
        remedy = "run on the host itself, or start the container with --security-opt seccomp=unconfined, or run as root"
    return f"this host does not let kubette make machines ({refusal}): {cause}. To allow it: {remedy}"
