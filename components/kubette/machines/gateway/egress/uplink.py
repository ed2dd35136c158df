"""Sets up the switch's device and routes for egress. The calls block, and act on the calling thread's network."""

import contextlib
import socket
from collections.abc import Iterator

from kubette.stdx import ip_family, system_errors
from kubette.stdx import nftables as nft
from kubette.stdx.netlink import Netlink, split_network

DEVICE = "uplink0"
TABLE = "kubette-way-out"
# The last octets are those that slirp4netns uses.
NETWORK = "169.254.56.0/24"
ROUTER = "169.254.56.2"
ADDRESS = "169.254.56.100"
# Link-local addresses are not routed (RFC 3927 §2.7). A cloud serves the host's credentials there.
KEPT_INSIDE = ("169.254.0.0/16", "0.0.0.0/8")


@contextlib.contextmanager
def netlink() -> Iterator[Netlink]:
    """Open a netlink socket whose errors name the device."""
    try:
        with Netlink() as opened:
            yield opened
    except OSError as error:
        cause = system_errors.by_number(error)
        raise OSError(error.errno, f"cannot set up {DEVICE}: {cause}") from error


def reset(pod_network: str) -> None:
    """Remove an earlier backend's device, and block the destinations that must not leave the cluster."""
    with netlink() as link:
        link.delete(DEVICE)
        # Traffic for the pods of a removed or hollow node must not leave the cluster.
        for destination in (*ip_family.listed(pod_network), *KEPT_INSIDE):
            link.add_unreachable_route(*split_network(destination))


def route_by_tap() -> None:
    """Route egress through a backend's tap device. It is masqueraded, because the backend knows only one address."""
    batch = nft.Batch(TABLE)
    batch.replace_table()
    batch.hooked_chain("postrouting", nft.POSTROUTING, nft.SOURCE_NAT, "nat")
    batch.rule("postrouting", nft.leaves_by(DEVICE), nft.masquerade())
    batch.commit()
    with netlink() as link:
        index = socket.if_nametoindex(DEVICE)
        # The backend's own addresses may stand for the host, so they get no route.
        link.add_address(index, ADDRESS, 32)
        link.set_up(index)
        link.add_route("0.0.0.0", 0, index, ROUTER, is_on_link=True)
