"""Pure: what a machine shares with the host: directories and ports. Both are written as Docker writes them."""

import ipaddress
import posixpath
import re
from dataclasses import dataclass

from kubette.stdx import ip_family

LOOPBACK = "127.0.0.1"
MOUNT_SYNTAX = "HOST_PATH:MACHINE_PATH[:ro]"
PORT_SYNTAX = "[ADDRESS:]HOST_PORT:MACHINE_PORT[/udp]"

_MOUNT = re.compile(r"(?P<host>.+):(?P<machine>/[^:]*)(?::(?P<options>[a-z,]+))?", re.DOTALL)
_PORT = re.compile(r"(?:(?P<address>.+):)?(?P<host>[0-9]+):(?P<machine>[0-9]+)(?:/(?P<protocol>\w+))?")
_MOUNT_OPTIONS = ("ro", "rw", "create")


@dataclass(frozen=True, slots=True)
class Mount:
    """A file or directory of the host on a machine. With `create`, a missing source is created as a directory."""

    host_path: str
    machine_path: str
    read_only: bool = False
    create: bool = False

    def __str__(self) -> str:
        options = ["ro"] * self.read_only + ["create"] * self.create
        return f"{self.host_path}:{self.machine_path}:{','.join(options)}".removesuffix(":")


@dataclass(frozen=True, slots=True)
class PortMapping:
    """A port of the host that leads to a port of a machine."""

    host_port: int
    machine_port: int
    address: str = LOOPBACK
    protocol: str = "TCP"

    def __str__(self) -> str:
        address = "" if self.address == LOOPBACK else f"{ip_family.bracketed(self.address)}:"
        protocol = "" if self.protocol == "TCP" else f"/{self.protocol.lower()}"
        return f"{address}{self.host_port}:{self.machine_port}{protocol}"


def parse_mount(text: str) -> Mount:
    """Read `./src:/src:ro`. Raises ValueError."""
    found = _MOUNT.fullmatch(text)
    if found is None or "\0" in text:
        raise ValueError(f"must be {MOUNT_SYNTAX}, with an absolute path on the machine")
    options = found["options"].split(",") if found["options"] else []
    for option in options:
        if option not in _MOUNT_OPTIONS:
            raise ValueError(f'unknown option "{option}"; the options are {", ".join(_MOUNT_OPTIONS)}')
    machine_path = posixpath.normpath("/" + found["machine"].lstrip("/"))
    if machine_path == "/":
        raise ValueError("cannot replace the machine's root directory")
    if f"{machine_path}/".startswith("/sys/fs/cgroup/"):
        raise ValueError("each machine has cgroups of its own at /sys/fs/cgroup")
    return Mount(found["host"], machine_path, read_only="ro" in options, create="create" in options)


def parse_port(text: str) -> PortMapping:
    """Read `8080:80` or `0.0.0.0:5353:53/udp`. Raises ValueError."""
    found = _PORT.fullmatch(text)
    if found is None:
        raise ValueError(f"must be {PORT_SYNTAX}")
    host_port = int(found["host"])
    machine_port = int(found["machine"])
    if not (0 < host_port < 1 << 16 and 0 < machine_port < 1 << 16):
        raise ValueError("ports are numbers between 1 and 65535")
    protocol = (found["protocol"] or "TCP").upper()
    if protocol not in ("TCP", "UDP"):
        raise ValueError(f"only TCP and UDP are forwarded, not {protocol}")
    return PortMapping(host_port, machine_port, parse_address(found["address"] or LOOPBACK), protocol)


def parse_address(text: str) -> str:
    """Return an address on which the host can listen. Raises ValueError."""
    try:
        return str(ipaddress.ip_address(LOOPBACK if text == "localhost" else text.strip("[]")))
    except ValueError:
        raise ValueError(f'"{text}" is not an IP address') from None
