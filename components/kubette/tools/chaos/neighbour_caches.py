"""Keeps the caches of ARP and neighbour discovery from widening a fault between machines, or from outlasting it.

Errors are ignored, because a machine may lose its power or its link at any time.
"""

import contextlib
from collections.abc import Sequence

from kubette.machines import spec
from kubette.machines.isolation import network
from kubette.stdx.netlink import Netlink
from kubette.tools import netns
from kubette.tools.chaos import probes


def confirm(end: probes.End, machines: Sequence[spec.Machine]) -> None:
    """Tell one end where these machines are. A one-way fault takes their ARP replies, which would cut both ways."""
    with contextlib.suppress(OSError), netns.inside(end.network, Netlink) as netlink:
        device = netlink.existing_index(end.device)
        for machine in machines:
            for address in machine.addresses:
                netlink.confirm_neighbour(device, address, network.hardware_address(machine.mac_address))


def flush(path: str) -> None:
    """Empty the caches of a network namespace, as the kernel does for a cable that was unplugged.

    A lookup that began during the fault could still fail after it, and a virtual address may have moved unnoticed.
    """
    with contextlib.suppress(OSError), netns.inside(path, Netlink) as netlink:
        netlink.flush_neighbours()
