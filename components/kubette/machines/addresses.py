"""Follows a machine whose user gives it another address with `ip address`.

The gateway notes the new address on the machine's disk, where every command finds it, and so do forks and checkpoints.
A machine has no netplan in which the user could make the change permanent. So it keeps the address across a boot if
its own configuration names that address. Otherwise the boot undoes the change, as it would on any Linux.
"""

import contextlib
import ipaddress
import re
from collections.abc import Sequence
from pathlib import Path

from kubette.machines import spec
from kubette.machines.disk.outside_view import Disk
from kubette.stdx import files, ip_family

FILE = "/var/lib/kubette/addresses"
_LOCAL_IPV4 = re.compile(r"\|-- (\S+)\n(?: +/\d+ .*\n)*? +/32 host LOCAL")


def noted(disk: Disk, machine: spec.Machine, networks: Sequence[ip_family.Network]) -> tuple[str, ...]:
    """Return the machine's address in each of the switch's networks."""
    return _chosen(disk.text(FILE).split(), machine.assigned_addresses, networks)


def note(disk: Disk, machine: spec.Machine, networks: Sequence[ip_family.Network], init_pid: int) -> None:
    """Record the addresses that a running machine has now. Raises OSError."""
    present = _of_process(init_pid)
    before = noted(disk, machine, networks)
    # A machine may have further addresses, such as a virtual one that it shares with others.
    familiar = [address for address in (*machine.assigned_addresses, *before) if address in present]
    after = _chosen([*familiar, *present], before, networks)
    if after != before:
        _write(disk, machine, after)


def settle_for_boot(disk: Disk, machine: spec.Machine, networks: Sequence[ip_family.Network]) -> tuple[str, ...]:
    """Return the addresses with which a machine boots, and forget any other."""
    before = noted(disk, machine, networks)
    if before == machine.assigned_addresses:
        return before
    texts = [
        disk.settings("/etc/hosts"),
        *(disk.definition(name).text for name in ("kubelet", "etcd", "kube-apiserver")),
    ]
    named = []
    for address in before:
        if any(names(text, address) for text in texts):
            named.append(address)
    after = _chosen(named, machine.assigned_addresses, networks)
    if after != before:
        with contextlib.suppress(OSError):  # The gateway corrects the file once the disk has room.
            _write(disk, machine, after)
    return after


def names(text: str, address: str) -> bool:
    """Return whether the text has this address, and not merely a longer one that begins or ends with it."""
    return re.search(rf"(?<![\w.]){re.escape(address)}(?!\.?\w)", text) is not None


def _chosen(found: Sequence[str], defaults: Sequence[str], networks: Sequence[ip_family.Network]) -> tuple[str, ...]:
    """Return for each network the first address that was found in it, or its default."""
    chosen = []
    for network, default in zip(networks, defaults, strict=True):
        inside = (address for address in found if _is_in(address, network))
        chosen.append(next(inside, default))
    return tuple(chosen)


def _is_in(address: str, network: ip_family.Network) -> bool:
    try:
        return ipaddress.ip_address(address) in network
    except ValueError:
        return False


def _of_process(pid: int) -> list[str]:
    """Return the addresses of a process's network namespace."""
    directory = Path(f"/proc/{pid}/net")
    found = _LOCAL_IPV4.findall((directory / "fib_trie").read_text())
    with contextlib.suppress(FileNotFoundError):  # The kernel may have no IPv6.
        for line in (directory / "if_inet6").read_text().splitlines():
            found.append(ip_family.unpacked(bytes.fromhex(line.split()[0])))
    return found


def _write(disk: Disk, machine: spec.Machine, addresses: tuple[str, ...]) -> None:
    if addresses == machine.assigned_addresses:
        disk.path(FILE).unlink(missing_ok=True)
    else:
        files.write_atomic(disk.path(FILE), "\n".join(addresses) + "\n", durable=True)
