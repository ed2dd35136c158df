"""Gathers the facts about a running machine: its files, mounts, processes, units, IPC objects, sysctls and networks.

Each source is read whole, and what may differ is listed as an exception. So a change that nobody has thought of makes
a rollback boot, and does not reach the next test. The caller is on the host, and in the cluster's user namespace.
"""

import contextlib
import os
import re
import stat
from collections.abc import Collection, Iterable, Iterator
from pathlib import Path

from kubette.component_base.node import init_client
from kubette.kernel import mount_entries, mount_table, syscalls
from kubette.machines import spec
from kubette.machines.isolation import namespaces
from kubette.oci import store_protocol
from kubette.tools import netns
from kubette.tools.checkpoints import facts, machine_images, network_facts
from kubette.tools.checkpoints.network_facts import Fact
from kubette.tools.checkpoints.processes import Processes, read_proc

INIT_TIMEOUT_S = 10.0

# The cluster writes these all the time. What matters of them is compared in other ways.
_VOLATILE = re.compile(
    r"/var/log/(journal/system[^/]*|containers(/[^/]+\.log)?|kubernetes/audit/audit[^/]*"
    r"|pods/[^/]+/[^/]+(/\d+\.log[^/]*)?)"
    rf"|{store_protocol.RUNTIME_ROOT}/({store_protocol.IN_USE}|{re.escape(store_protocol.CATALOGUE_IMAGES)})"
    rf"|{machine_images.PULL_RECORDS}"
    r"|/var/lib/cni/networks/[^/]+/(last_reserved_ip\.\d+|lock)"
    r"|/run/xtables\.lock"
    # Read-only commands create these too. A rollback deletes kubectl's cache, and keeps the history files.
    rf"|{facts.HOME}/\.(kube/cache|(bash|ash|python)_history|lesshst|viminfo)",
    re.DOTALL,
)
_OF_ETCD = ("/member/wal", "/member/snap")
_IN_MEMORY = ("tmpfs", "ramfs", "mqueue", "hugetlbfs")
# A machine has its own values of these sysctls. All others are the host's.
_SYSCTL_DIRECTORIES = ("net", "fs/mqueue")
_IPC_SYSCTLS = ("msgmax", "msgmnb", "msgmni", "sem", "shmall", "shmmax", "shmmni", "shm_rmid_forced")
_VOLATILE_SYSCTLS = re.compile(
    r"net/ipv4/tcp_fastopen_key|net/netfilter/nf_conntrack_count"  # The kernel sets these.
    rf"|net/ipv4/conf/(all/send_redirects|{facts.POD_BRIDGE}/route_localnet)"  # The runtime sets these for good.
    r"|net/ipv./(conf|neigh)/veth[0-9a-f]{8}"  # Each pod would add 140 files.
    r"|net/ipv./neigh/[^/]+/(base_reachable|retrans)_time"  # These repeat `_ms`, and the kernel warns of their use.
)
_SYSCTL_BYTES_MAX = 4096


def take(disk: Path, init_pid: int, host_mounts: Collection[str], processes: Processes | None = None) -> dict[str, str]:
    """Survey a machine. `host_mounts` are its paths of the user's own directories, which are left alone."""
    root = f"/proc/{init_pid}/root"
    mounts = mount_table.read(f"/proc/{init_pid}")
    found = (processes or Processes(init_pid)).facts()
    found.update(_files(str(disk), ""))
    found.update(_merged((f"mount {mount.point}", _state_of(mount)) for mount in mounts))
    for mount in mounts:
        if _has_own_files(mount, host_mounts):
            found.update(_files(root, mount.point))
    networks = [mount.point for mount in mounts if mount.kind == "nsfs"]
    found.update(netns.inside(netns.of(init_pid), lambda: _merged(_namespaces(init_pid, networks))))
    return found


def is_volatile(path: str) -> bool:
    """Return whether a machine's file changes although nobody has edited it."""
    return bool(_VOLATILE.fullmatch(path)) or is_etcds(path)


def is_etcds(path: str) -> bool:
    return path.endswith(_OF_ETCD)


def of_shared_volumes(directory: Path) -> dict[str, str]:
    """Survey the directory that all machines share. Its files have the paths that they have on a machine."""
    prefix = facts.FILE + spec.SHARED_VOLUMES
    return {prefix + thing.removeprefix(facts.FILE): state for thing, state in _files(str(directory), "")}


async def of_init(init_pid: int) -> dict[str, str]:
    """Return what only init's memory holds. Containers are left out, because their processes have facts."""
    try:
        async with init_client.connect(f"/proc/{init_pid}/root{init_client.SOCKET_PATH}") as init:
            variables = await init.call("GetEnvironment", INIT_TIMEOUT_S)
            units = await init.call("ListUnits", INIT_TIMEOUT_S)
    except (OSError, init_client.InitError):
        return {"a failure of init": ""}
    found = {f"systemd's variable {name}": value for name, value in variables.items()}
    for unit in units:
        # Merely asking about a unit loads it as an inactive one.
        if unit["ActiveState"] != "inactive" and not unit["Id"].startswith("cri-"):
            found[f"unit {unit['Id']}"] = unit["ActiveState"]
    return found


def _merged(found: Iterable[Fact]) -> dict[str, str]:
    """Join the states of things that have one name, such as stacked mounts or routes that differ in their metric."""
    states: dict[str, list[str]] = {}
    for thing, state in found:
        states.setdefault(thing, []).append(state)
    return {thing: "\n".join(each) for thing, each in states.items()}


def _state_of(mount: mount_entries.Entry) -> str:
    own = ",".join(mount.options)
    shared = ",".join(mount.file_system_options)
    return f"{mount.number} {own} {mount.kind} {mount.source} {shared}"


def _has_own_files(mount: mount_entries.Entry, host_mounts: Collection[str]) -> bool:
    """Return whether the mount has files of the machine that its disk does not show."""
    if mount.kind not in _IN_MEMORY or mount.root != "/" or mount.point.startswith("/sys/"):
        return False
    return not any(Path(mount.point).is_relative_to(path) for path in host_mounts)


def _files(root: str, top: str) -> Iterator[tuple[str, str]]:
    """Yield everything below a directory. Below a mount point, only what is on that file system counts."""
    waiting = [top]
    while waiting:
        directory = waiting.pop()
        for name, status in _entries(root + directory, is_one_device=bool(top)):
            path = f"{directory}/{name}"
            if is_volatile(path):
                continue
            yield facts.FILE + path, _stamp(path, status)
            if stat.S_ISDIR(status.st_mode):
                waiting.append(path)


def _entries(directory: str, is_one_device: bool) -> list[tuple[str, os.stat_result]]:
    """List a directory with the status of each entry. A pod's files may disappear meanwhile."""
    try:
        fd = os.open(directory, os.O_RDONLY | os.O_DIRECTORY | os.O_NOFOLLOW | os.O_CLOEXEC)
    except (FileNotFoundError, NotADirectoryError):
        return []
    found = []
    try:
        for name in os.listdir(fd):
            try:
                found.append((name, os.lstat(name, dir_fd=fd)))
            except FileNotFoundError:
                continue
            except PermissionError:
                if not is_one_device:
                    raise
                # A FUSE mount, such as /dev/kmsg, is closed to all who are outside of its user namespace.
        if is_one_device:
            device = os.fstat(fd).st_dev
            return [entry for entry in found if entry[1].st_dev == device]
        return found
    finally:
        os.close(fd)


def _stamp(path: str, status: os.stat_result) -> str:
    """Summarize a file's status. A directory's times follow entries that have their own facts, and a log may grow."""
    stamp = f"{status.st_mode:o} {status.st_uid} {status.st_gid}"
    if stat.S_ISDIR(status.st_mode) or (path.startswith("/var/log/") and path.endswith(".log")):
        return stamp
    if stat.S_ISREG(status.st_mode) or stat.S_ISLNK(status.st_mode):
        return f"{stamp} {status.st_ino} {status.st_size} {status.st_ctime_ns}"
    return f"{stamp} {status.st_rdev}"


def _namespaces(init_pid: int, networks: Iterable[str]) -> Iterator[Fact]:
    """Yield the facts about a machine's namespaces. `networks` are the network namespaces of its pods.

    This runs in a thread of its own, which is in the machine's network namespace.
    """
    _enter(f"/proc/{init_pid}/ns/uts", syscalls.CLONE_NEWUTS)
    _enter(f"/proc/{init_pid}/ns/ipc", syscalls.CLONE_NEWIPC)
    yield "the host name", os.uname().nodename
    yield from _ipc_objects()
    for name in (*_IPC_SYSCTLS, "domainname"):
        yield f"{facts.SYSCTL}kernel.{name}", read_proc(f"/proc/sys/kernel/{name}").decode(errors="replace")
    for directory in _SYSCTL_DIRECTORIES:
        yield from _sysctls(directory)
    yield from network_facts.gather()
    for path in networks:
        with contextlib.suppress(OSError):  # Its pod may be going away, or it is a namespace of another kind.
            _enter(f"/proc/{init_pid}/root{path}", syscalls.CLONE_NEWNET)
            yield from ((f"{thing} in {path}", state) for thing, state in network_facts.gather())


def _enter(path: str, kind: int) -> None:
    with open(path, "rb") as namespace:
        namespaces.setns(namespace.fileno(), kind)


def _ipc_objects() -> Iterator[Fact]:
    """Yield System V's objects. The fourth column is the size, or how many bytes wait in a queue."""
    for file, kind in (("shm", "shared memory"), ("msg", "message queue"), ("sem", "semaphore set")):
        for line in read_proc(f"/proc/sysvipc/{file}").decode().splitlines()[1:]:
            key, number, mode, size, *_ = line.split()
            yield f"{kind} {number}", f"{key} {mode} {size}"


def _sysctls(directory: str) -> Iterator[Fact]:
    """Yield all sysctls below a directory. There are many hundreds, so each costs as few system calls as it can."""
    try:
        fd = os.open(f"/proc/sys/{directory}", os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)
    except FileNotFoundError:  # Its interface has just gone.
        return
    prefix = f"{facts.SYSCTL}{directory.replace('/', '.')}."
    try:
        for entry in list(os.scandir(fd)):
            path = f"{directory}/{entry.name}"
            if _VOLATILE_SYSCTLS.fullmatch(path):
                continue
            if entry.is_dir():
                yield from _sysctls(path)
            else:
                yield prefix + entry.name, _sysctl(fd, entry.name)
    except FileNotFoundError:
        return
    finally:
        os.close(fd)


def _sysctl(directory_fd: int, name: str) -> str:
    """Return a sysctl's value, or an empty string if it is write-only or has no value yet."""
    try:
        fd = os.open(name, os.O_RDONLY | os.O_CLOEXEC, dir_fd=directory_fd)
        try:
            return os.read(fd, _SYSCTL_BYTES_MAX).decode(errors="replace")
        finally:
            os.close(fd)
    except OSError:
        return ""
