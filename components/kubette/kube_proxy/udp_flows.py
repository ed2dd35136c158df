"""UDP flows have no end: the kernel would send them to a dead endpoint as long as their client keeps asking.

So the connections it remembers are deleted when endpoints go.
"""

import socket
from collections.abc import Sequence

from kubette.component_base import logs
from kubette.kube_proxy.change_tracker import ServicePort

log = logs.logger(__name__)

Where = tuple[str | None, int]  # the address and port that clients send to; a node port is any address's


class UdpFlows:
    """Remembers where flows could go."""

    def __init__(self) -> None:
        self._targets: dict[Where, frozenset[tuple[str, int]]] = {}

    def forget_stale(self, ports: Sequence[ServicePort]) -> None:
        """After the rules for `ports` were written."""
        now = _targets(ports)
        changed = [where for where, endpoints in self._targets.items() if endpoints - now.get(where, frozenset())]
        # A client that asked before there was any endpoint has a flow to the bare service address.
        changed += [where for where, endpoints in now.items() if endpoints and not self._targets.get(where)]
        self._targets = now
        if not changed:
            return
        try:
            _delete(changed)
        except Exception as error:
            log.warning("Failed to delete stale conntrack entries", err=error)


def _targets(ports: Sequence[ServicePort]) -> dict[Where, frozenset[tuple[str, int]]]:
    found: dict[Where, frozenset[tuple[str, int]]] = {}
    for port in ports:
        if port.protocol == "udp":
            found[port.cluster_ip, port.port] = frozenset((e.address, e.port) for e in port.endpoints)
            external = frozenset((e.address, e.port) for e in port.external_endpoints)
            for address in (*port.external_ips, *port.load_balancer_ips):
                found[address, port.port] = external
            if port.node_port:
                found[None, port.node_port] = external
    return found


def _delete(flows: list[Where]) -> None:
    from pyroute2 import NFCTSocket
    from pyroute2.netlink.nfnetlink.nfctsocket import NFCTAttrTuple

    with NFCTSocket() as conntrack:
        for address, port in flows:
            for entry in conntrack.dump(tuple_orig=NFCTAttrTuple(proto=socket.IPPROTO_UDP, daddr=address, dport=port)):
                conntrack.entry(
                    "del", tuple_orig=NFCTAttrTuple.from_netlink(socket.AF_INET, entry.get_attr("CTA_TUPLE_ORIG"))
                )
