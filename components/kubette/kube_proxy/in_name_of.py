"""Opens sockets that have a client's address as their source.

A relayed connection then comes from the client pod, as it would with iptables, so network policies see the real pair of
pods.

IP_TRANSPARENT lets a socket use an address that is not this machine's. Responses to that address must come here and not
to its owner. So the kernel marks the connection and its packets, and a rule routes marked packets to this machine. This
needs nf_tables. Without it, relays use their own address.
"""

import socket
import struct

from kubette.kube_proxy.policy_filter import RELAYED_MARK
from kubette.stdx import ip_family, nftables
from kubette.stdx.ip_family import IPV4, IPV6, Family
from kubette.stdx.netlink import Netlink

TABLE = "kubette-relays"
ANSWER_MARK = 0x10000
ROUTES = 0x8000  # the number of the routing table
_RULE_PRIORITY = 100  # before the main table, whose default route matches everything
_TRANSPARENT = {IPV4: (socket.SOL_IP, 19), IPV6: (socket.IPPROTO_IPV6, 75)}
_BEFORE_ROUTING = -150


def prepare(family: Family = IPV4) -> None:
    """Route the responses to relayed connections back to us. Raises OSError if the kernel cannot do that."""
    batch = nftables.Batch(TABLE, family.number)
    batch.replace_table()
    batch.hooked_chain("output", nftables.OUTPUT, _BEFORE_ROUTING)
    relayed = nftables.mark() + nftables.masked(RELAYED_MARK) + nftables.differs(bytes(4))
    batch.rule("output", relayed, nftables.number(RELAYED_MARK), nftables.set_connection_mark())
    batch.hooked_chain("prerouting", nftables.PREROUTING, _BEFORE_ROUTING)
    answer = nftables.connection_mark() + nftables.equals(struct.pack("=I", RELAYED_MARK))
    batch.rule("prerouting", answer, nftables.number(ANSWER_MARK), nftables.set_mark())
    batch.commit()
    with Netlink() as netlink:
        netlink.deliver_marked(family, ANSWER_MARK, ROUTES, _RULE_PRIORITY)


def undo(family: Family = IPV4) -> None:
    """Remove the rules and routes, if they exist."""
    batch = nftables.Batch(TABLE, family.number)
    batch.delete_table()
    try:
        batch.commit()
        with Netlink() as netlink:
            netlink.stop_delivering_marked(family, ANSWER_MARK, ROUTES, _RULE_PRIORITY)
    except OSError:
        pass


def open_socket(kind: int, client: str) -> socket.socket:
    """Return an unconnected socket that has `client` as its source address."""
    family = ip_family.of(client)
    made = socket.socket(family.number, kind | socket.SOCK_NONBLOCK)
    try:
        made.setsockopt(*_TRANSPARENT[family], 1)
        made.setsockopt(socket.SOL_SOCKET, socket.SO_MARK, RELAYED_MARK)
        made.bind((client, 0))
    except OSError:
        made.close()
        raise
    return made
