"""Finds the cluster or program that holds a port of the host, as far as this user may see it."""

import contextlib
import errno
import os
from pathlib import Path

from kubette.stdx import system_errors

_LISTEN = "0A"
_GATEWAY = "kubette: gateway "


def refusal(error: OSError, address: str, port: int, protocol: str) -> str:
    """Say why a socket could not be bound in the calling thread's network."""
    if error.errno == errno.EADDRINUSE:
        return f"it is in use by {holder(port, protocol)}"
    if error.errno == errno.EACCES:
        return "only root may open so low a port (sysctl net.ipv4.ip_unprivileged_port_start)"
    if error.errno == errno.EADDRNOTAVAIL:
        return f"{address} is not an address of this computer"
    return system_errors.cause(error)


def holder(port: int, protocol: str) -> str:
    """Describe who holds a port in the calling thread's network, such as `cluster "first"` or `nginx (pid 42)`."""
    sockets = {
        f"socket:[{inode}]" for table in (protocol.lower(), f"{protocol.lower()}6") for inode in _inodes(table, port)
    }
    for process in Path("/proc").glob("[0-9]*"):
        with contextlib.suppress(OSError):  # it ended, or belongs to somebody else
            if any(_link(each) in sockets for each in (process / "fd").iterdir()):
                return _name(process)
    return "another process"


def _inodes(table: str, port: int) -> list[str]:
    """Return the inodes of the sockets that listen on a port, from a table in /proc/net."""
    try:
        rows = [line.split() for line in Path("/proc/thread-self/net", table).read_text().splitlines()[1:]]
    except OSError:
        return []
    return [
        row[9]
        for row in rows
        if int(row[1].rpartition(":")[2], 16) == port and (row[3] == _LISTEN or table.startswith("udp"))
    ]


def _link(path: Path) -> str:
    try:
        return os.readlink(path)
    except OSError:
        return ""


def _name(process: Path) -> str:
    title = (process / "cmdline").read_bytes().replace(b"\0", b" ").decode(errors="replace").strip()
    if title.startswith(_GATEWAY):
        return f'cluster "{title.removeprefix(_GATEWAY)}"'
    return f"{(process / 'comm').read_text().strip()} (pid {process.name})"
