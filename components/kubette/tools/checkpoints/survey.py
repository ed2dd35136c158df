"""Gathers the facts about a running machine: its files, mounts, processes and network.

The caller is on the host, and in the cluster's user namespace.
"""

import contextlib
import os
import re
import shutil
import socket
import stat
import subprocess
from collections.abc import Collection, Iterator
from pathlib import Path

import psutil

from kubette.component_base.node import iptables
from kubette.machines.isolation import namespaces
from kubette.oci import store_protocol
from kubette.stdx import ip_family, nftables
from kubette.stdx.ip_family import IPV4, IPV6, Family
from kubette.tools.chaos import targets
from kubette.tools.checkpoints import facts
from kubette.tools.checkpoints.processes import Processes, read_proc

# The cluster writes these all the time. What matters of them is compared in other ways.
_VOLATILE = re.compile(
    r"/var/log/(?!pods$|pods/[^/]+$).*"
    rf"|{store_protocol.RUNTIME_ROOT}/({store_protocol.IN_USE}|{re.escape(store_protocol.CATALOGUE_IMAGES)})"
    r"|/var/lib/cni/networks/[^/]+/(last_reserved_ip\.\d+|lock)"
    r"|/run/xtables\.lock",
    re.DOTALL,
)
_OF_ETCD = ("/member/wal", "/member/snap")
_POD_BRIDGE = "cni0"  # The runtime makes it for a machine's first pod, and keeps it.
_SETTINGS = ("core", "bridge", "ipv4", "ipv4/conf/all", "ipv4/conf/eth0", "ipv6/conf/all", "ipv6/conf/eth0")
# The kernel fills in the first when it is needed, and the runtime sets the second together with the bridge.
_SELF_SETTING = ("tcp_fastopen_key", "send_redirects")
_LEGACY_TABLES = {IPV4: "ip_tables_names", IPV6: "ip6_tables_names"}
_COUNTERS = re.compile(r" \[\d+:\d+\]$")
_ESCAPE = re.compile(r"\\([0-7]{3})")


def take(disk: Path, init_pid: int, host_mounts: Collection[str]) -> dict[str, str]:
    """Survey a machine. `host_mounts` are its paths of the user's own directories, which are left alone."""
    found = Processes(init_pid).facts()
    found.update(_files(str(disk), ""))
    for path, is_own_memory in _mounts(init_pid):
        found[f"mount {path}"] = ""
        if is_own_memory and not any(Path(path).is_relative_to(mount) for mount in host_mounts):
            found.update(_files(f"/proc/{init_pid}/root", path))
    found.update(targets.in_network(targets.network_of(init_pid), lambda: dict(_network(init_pid))))
    return found


def _mounts(init_pid: int) -> Iterator[tuple[str, bool]]:
    """Yield each mount point, and whether it is a whole tmpfs, whose files the disk does not show."""
    for line in Path(f"/proc/{init_pid}/mountinfo").read_text(errors="backslashreplace").splitlines():
        fields = line.split()
        path = _ESCAPE.sub(lambda escape: chr(int(escape[1], 8)), fields[4])
        is_tmpfs = line.partition(" - ")[2].startswith("tmpfs ")
        yield path, is_tmpfs and fields[3] == "/" and not path.startswith("/sys/")


def _files(root: str, top: str) -> Iterator[tuple[str, str]]:
    """Yield everything below a directory. Below a mount point, only what is on that file system counts."""
    waiting = [top]
    while waiting:
        directory = waiting.pop()
        for name, status in _entries(root + directory, is_one_device=bool(top)):
            path = f"{directory}/{name}"
            if _VOLATILE.fullmatch(path) or path.endswith(_OF_ETCD):
                continue
            yield facts.FILE + path, _stamp(status)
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
        device = os.fstat(fd).st_dev
    finally:
        os.close(fd)
    return [entry for entry in found if entry[1].st_dev == device] if is_one_device else found


def _stamp(status: os.stat_result) -> str:
    """Summarize a file's status. A directory's times are left out, as they follow entries that have their own facts."""
    stamp = f"{status.st_mode:o} {status.st_uid} {status.st_gid}"
    if stat.S_ISREG(status.st_mode) or stat.S_ISLNK(status.st_mode):
        return f"{stamp} {status.st_ino} {status.st_size} {status.st_ctime_ns}"
    return stamp


def _network(init_pid: int) -> Iterator[tuple[str, str]]:
    """This runs in a thread of its own, which is in the machine's network namespace."""
    with open(f"/proc/{init_pid}/ns/uts", "rb") as uts:
        namespaces.setns(uts.fileno(), namespaces.CLONE_NEWUTS)
    yield "the host name", socket.gethostname()
    yield from _interfaces(init_pid)
    yield from _settings()
    yield from _firewall(init_pid)


def _interfaces(init_pid: int) -> Iterator[tuple[str, str]]:
    addresses = psutil.net_if_addrs()
    for _, name in socket.if_nameindex():
        if name != _POD_BRIDGE:
            own = sorted(each.address for each in addresses.get(name, ()) if _is_configured(each.family, each.address))
            link = [_text(f"/proc/{init_pid}/root/sys/class/net/{name}/{file}") for file in ("flags", "mtu")]
            yield f"interface {name}", " ".join([*link, *own])
    for line in _text(f"/proc/{init_pid}/net/route").splitlines()[1:]:
        interface, destination, gateway, flags, _, _, metric, mask, *_ = line.split()
        if interface != _POD_BRIDGE:
            network = f"{_address(destination)}/{int(mask, 16).bit_count()}"
            yield f"route {network} via {_address(gateway)} dev {interface}", f"{flags} {metric}"
    for line in _text(f"/proc/{init_pid}/net/ipv6_route").splitlines():
        destination, prefix, _, _, gateway, metric, _, _, flags, interface = line.split()
        network = f"{ip_family.unpacked(bytes.fromhex(destination))}/{int(prefix, 16)}"
        if interface != _POD_BRIDGE and not destination.startswith(("fe80", "ff")):  # The kernel makes those itself.
            yield (
                f"route {network} via {ip_family.unpacked(bytes.fromhex(gateway))} dev {interface}",
                f"{flags} {metric}",
            )


def _is_configured(family: int, address: str) -> bool:
    return family in (socket.AF_INET, socket.AF_INET6) and not address.startswith("fe80")


def _address(hexadecimal: str) -> str:
    return socket.inet_ntoa(socket.ntohl(int(hexadecimal, 16)).to_bytes(4))


def _settings() -> Iterator[tuple[str, str]]:
    for directory in _SETTINGS:
        with contextlib.suppress(FileNotFoundError), os.scandir(f"/proc/sys/net/{directory}") as entries:
            for entry in entries:
                if entry.is_file() and entry.name not in _SELF_SETTING:
                    yield f"sysctl net.{directory.replace('/', '.')}.{entry.name}", _text(entry.path)


def _firewall(init_pid: int) -> Iterator[tuple[str, str]]:
    with contextlib.suppress(OSError):  # A kernel without nf_tables has no such rules.
        for (table, chain), digest in nftables.read_digests().items():
            yield f"firewall chain {chain} of table {table}", digest
    for family, tables in _LEGACY_TABLES.items():
        if _text(f"/proc/{init_pid}/net/{tables}"):
            yield from _legacy_rules(family)


def _legacy_rules(family: Family) -> Iterator[tuple[str, str]]:
    search_path = os.pathsep.join([*os.get_exec_path(), "/usr/sbin", "/sbin"])
    found = (shutil.which(iptables.program_name(family, verb), path=search_path) for verb in ("legacy-save", "save"))
    program = next(filter(None, found), None)
    if program is None:
        return
    saved = subprocess.run([program], capture_output=True, text=True, errors="replace", check=False).stdout
    # Both families can have the same rule. Stored checkpoints have those of IPv4 without a suffix.
    suffix = "" if family == IPV4 else f" for {family.name}"
    for line in saved.splitlines():
        if line.startswith(("-A", ":")):
            yield f"firewall rule {_COUNTERS.sub('', line)}{suffix}", ""


def _text(path: str) -> str:
    """Some settings can only be written, and a pod's interface may go meanwhile. Both give an empty text."""
    return read_proc(path).decode(errors="replace").strip()
