"""Sockets that speak in the name of a client: what is relayed to a pod comes from the pod that asked, as iptables would
have it, and network policies judge the true pair.

A socket may have an address that is not this machine's (IP_TRANSPARENT). The answers to that address must come here and
not to its owner: the kernel marks the connection when it begins and the packets that belong to it, and a rule routes
marked ones to this machine. Needs nf_tables; without it relays speak in their own name.
"""

import errno
import socket
import struct

from kubette.kube_proxy.policy_filter import RELAYED_MARK
from kubette.stdx import nftables

TABLE = "kubette-relays"
ANSWER_MARK = 0x10000
ROUTES = 0x8000  # the number of the routing table
_RULE_PRIORITY = 100  # before the main table, whose default route knows everybody
_IP_TRANSPARENT = 19
_BEFORE_ROUTING = -150


def prepare() -> None:
    """Raises OSError when the kernel cannot do it; nothing has changed then."""
    batch = nftables.Batch(TABLE)
    batch.replace_table()
    batch.hooked_chain("output", nftables.OUTPUT, _BEFORE_ROUTING)
    relayed = nftables.mark() + nftables.masked(RELAYED_MARK) + nftables.differs(bytes(4))
    batch.rule("output", relayed, nftables.number(RELAYED_MARK), nftables.set_connection_mark())
    batch.hooked_chain("prerouting", nftables.PREROUTING, _BEFORE_ROUTING)
    answer = nftables.connection_mark() + nftables.equals(struct.pack("=I", RELAYED_MARK))
    batch.rule("prerouting", answer, nftables.number(ANSWER_MARK), nftables.set_mark())
    batch.commit()
    _route("add")


def undo() -> None:
    """Take rules and routes away, as far as they are there."""
    batch = nftables.Batch(TABLE)
    batch.delete_table()
    try:
        batch.commit()
        _route("del")
    except OSError:
        pass


def _route(verb: str) -> None:
    from pyroute2 import IPRoute
    from pyroute2.netlink.exceptions import NetlinkError

    with IPRoute() as ip:
        for change, what in (
            (ip.route, {"dst": "0.0.0.0/0", "oif": 1, "type": "local", "scope": "host", "table": ROUTES}),
            (ip.rule, {"fwmark": ANSWER_MARK, "fwmask": ANSWER_MARK, "table": ROUTES, "priority": _RULE_PRIORITY}),
        ):
            try:
                change(verb, **what)
            except NetlinkError as error:
                if error.code not in (errno.EEXIST, errno.ENOENT, errno.ESRCH):
                    raise OSError(error.code, str(error)) from error


def open_socket(kind: int, client: str) -> socket.socket:
    """Return an unconnected socket that has `client` as its source address."""
    made = socket.socket(socket.AF_INET, kind | socket.SOCK_NONBLOCK)
    try:
        made.setsockopt(socket.SOL_IP, _IP_TRANSPARENT, 1)
        made.setsockopt(socket.SOL_SOCKET, socket.SO_MARK, RELAYED_MARK)
        made.bind((client, 0))
    except OSError:
        made.close()
        raise
    return made
