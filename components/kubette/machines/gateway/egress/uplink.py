"""The switch's device and routes towards the outside.

These calls block, and act on the network of the calling thread.
"""

import contextlib
import os
import socket
from collections.abc import Iterator
from typing import Any

from kubette.machines import network
from kubette.stdx import nftables as nft

DEVICE = "uplink0"
TABLE = "kubette-way-out"
# the last numbers are slirp4netns's
NETWORK = "169.254.56.0/24"
ROUTER = "169.254.56.2"
ADDRESS = "169.254.56.100"
# What is link-local (a cloud's credentials for the host) is not routed: RFC 3927 §2.7.
KEPT_INSIDE = ("169.254.0.0/16", "0.0.0.0/8")


@contextlib.contextmanager
def netlink() -> Iterator[Any]:
    """A netlink socket whose errors are OSError."""
    from pyroute2.netlink.exceptions import NetlinkError

    try:
        with network.open_netlink() as opened:
            yield opened
    except NetlinkError as error:
        raise OSError(error.code, f"cannot set up {DEVICE}: {os.strerror(error.code).lower()}") from error


def reset(pod_network: str) -> None:
    """Before a backend starts: no device of an earlier one, and the routes of what never leaves."""
    with netlink() as link:
        for index in link.link_lookup(ifname=DEVICE):
            link.link("del", index=index)
        for destination in (pod_network, *KEPT_INSIDE):  # the pods of a node that is gone, or hollow, are not elsewhere
            link.route("replace", dst=destination, type="unreachable")


def route_by_tap() -> None:
    """Through the device that a program has made, which knows one address behind it."""
    batch = nft.Batch(TABLE)
    batch.replace_table()
    batch.hooked_chain("postrouting", nft.POSTROUTING, nft.SOURCE_NAT, "nat")
    batch.rule("postrouting", nft.leaves_by(DEVICE), nft.masquerade())
    batch.commit()
    with netlink() as link:
        index = socket.if_nametoindex(DEVICE)
        # the program's own addresses may stand for the host: no route leads to them
        link.addr("add", index=index, address=ADDRESS, prefixlen=32)
        link.link("set", index=index, state="up")
        link.route("replace", dst="0.0.0.0/0", gateway=ROUTER, oif=index, flags=["onlink"])
