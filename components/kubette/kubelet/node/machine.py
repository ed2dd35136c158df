"""Reads the machine's properties and usage from /proc, /etc/os-release and its disk, in cAdvisor's place."""

import os
import platform
import socket
import struct
from dataclasses import dataclass, replace
from pathlib import Path

from kubette.component_base.node import machine_size
from kubette.kubelet.decisions.eviction import Signal
from kubette.kubelet.node.node_status import Machine
from kubette.stdx import boot_id

_ARCHITECTURES = {"x86_64": "amd64", "aarch64": "arm64", "armv7l": "arm"}


def _read(path: str) -> str:
    try:
        return Path(path).read_text().strip()
    except OSError:
        return ""


def memory_info() -> dict[str, int]:
    """Return the fields of /proc/meminfo in bytes."""
    fields = {}
    for line in _read("/proc/meminfo").splitlines():
        name, _, rest = line.partition(":")
        words = rest.split()
        if words:
            fields[name] = int(words[0]) * 1024
    return fields


@dataclass(frozen=True, slots=True)
class Usage:
    """The CPU time and the memory that a node uses."""

    boot_time: float
    cpu_s: float
    available_bytes: int
    usage_bytes: int
    working_set_bytes: int
    rss_bytes: int
    swap_available_bytes: int
    swap_usage_bytes: int


def usage() -> Usage:
    """Return what the whole computer uses. `usage_meter` narrows it down to one machine."""
    lines = {line.split()[0]: line.split()[1:] for line in _read("/proc/stat").splitlines()}
    ticks = [int(word) for word in lines["cpu"]]
    idle = ticks[3] + ticks[4]
    memory = memory_info()
    total = memory.get("MemTotal", 0)
    return Usage(
        boot_time=float(lines["btime"][0]),
        cpu_s=(sum(ticks) - idle) / os.sysconf("SC_CLK_TCK"),
        available_bytes=memory.get("MemAvailable", 0),
        usage_bytes=total - memory.get("MemFree", 0),
        working_set_bytes=total - memory.get("MemAvailable", 0),
        rss_bytes=memory.get("AnonPages", 0),
        swap_available_bytes=memory.get("SwapFree", 0),
        swap_usage_bytes=memory.get("SwapTotal", 0) - memory.get("SwapFree", 0),
    )


def read(root_dir: str) -> Machine:
    """Return the machine as its node reports it: with its own size where one is configured."""
    host = of_host(root_dir)
    size = machine_size.read() or machine_size.Size()
    return replace(host, cpus=size.cpus or host.cpus, memory_bytes=size.memory_bytes or host.memory_bytes)


def of_host(root_dir: str) -> Machine:
    """Return the machine with all of the host's CPUs and memory."""
    memory = memory_info()
    disk = os.statvfs(root_dir)
    uname = platform.uname()
    machine_id = _read("/etc/machine-id")
    release = dict(line.partition("=")[::2] for line in _read("/etc/os-release").splitlines() if "=" in line)
    return Machine(
        cpus=len(os.sched_getaffinity(0)),
        memory_bytes=memory.get("MemTotal", 0),
        disk_bytes=disk.f_blocks * disk.f_frsize,
        inodes=disk.f_files,
        machine_id=machine_id,
        # A namespace has no firmware, so the machine ID is used as the board's ID.
        system_uuid=machine_id,
        boot_id=boot_id.read(),
        kernel_version=uname.release,
        os_image=release.get("PRETTY_NAME", "Linux").strip('"'),
        architecture=_ARCHITECTURES.get(uname.machine, uname.machine),
        swap_bytes=memory.get("SwapTotal", 0),
    )


def signals(root_dir: str) -> dict[str, Signal]:
    """Measure the eviction signals of this machine."""
    memory = memory_info()
    disk = os.statvfs(root_dir)
    nodefs = Signal(disk.f_bavail * disk.f_frsize, disk.f_blocks * disk.f_frsize)
    found = {"nodefs.available": nodefs, "imagefs.available": nodefs}
    if "MemAvailable" in memory:  # A kubelet without a free descriptor cannot tell, and must not evict for that.
        found["memory.available"] = Signal(memory["MemAvailable"], memory.get("MemTotal", 0))
    if disk.f_files:
        found["nodefs.inodesFree"] = found["imagefs.inodesFree"] = Signal(disk.f_favail, disk.f_files)
    threads = _read("/proc/loadavg").split()[3:4]
    most = _read("/proc/sys/kernel/pid_max")
    if threads and most:
        found["pid.available"] = Signal(int(most) - int(threads[0].partition("/")[2]), int(most))
    return found


def default_address() -> str:
    """Return the address of the interface with the default route, or else the first non-loopback address."""
    for line in _read("/proc/net/route").splitlines()[1:]:
        words = line.split()
        if len(words) > 7 and words[1] == "00000000" and words[7] == "00000000":
            if address := _interface_address(words[0]):
                return address
    for _, name in socket.if_nameindex():
        if name != "lo" and (address := _interface_address(name)):
            return address
    return "127.0.0.1"


def _interface_address(name: str) -> str:
    import fcntl

    siocgifaddr = 0x8915
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as sock:
        try:
            answer = fcntl.ioctl(sock.fileno(), siocgifaddr, struct.pack("256s", name[:15].encode()))
        except OSError:
            return ""
    return socket.inet_ntoa(answer[20:24])


def has_app_armor() -> bool:
    """Return whether AppArmor is enabled and its file system is mounted on this machine."""
    try:
        with open("/sys/module/apparmor/parameters/enabled") as switch:
            return switch.read().startswith("Y") and os.path.exists("/sys/kernel/security/apparmor")
    except OSError:
        return False
