"""Makes `poweroff -f` and `reboot -f` as silent as on a server, where reboot(2) closes no connection."""

import contextlib
import os

from kubette.stdx import boot_id
from kubette.stdx.netlink import Netlink


def take_down() -> None:
    """Take the machine off the network, before the host's kernel closes the sockets of its processes."""
    if not os.path.exists(boot_id.OF_MACHINE):  # Outside a machine, the network is the host's.
        return
    with contextlib.suppress(OSError), Netlink() as netlink:  # The user may have renamed or deleted the link.
        netlink.set_down(netlink.existing_index("eth0"))
