"""Deletes stale UDP flows. The kernel would send a flow to a dead endpoint for as long as its client keeps sending.

So a flow to a Service is deleted unless it reaches an endpoint that still serves (upstream's CleanStaleEntries). That
includes a flow that began before the Service had rules, and so reaches the bare Service address.
"""

from collections.abc import Sequence

from kubette.component_base import logs
from kubette.kube_proxy.change_tracker import ServicePort
from kubette.stdx import conntrack
from kubette.stdx.conntrack import Address
from kubette.stdx.ip_family import Family

log = logs.logger(__name__)

Where = tuple[str | None, int]  # the address and port that clients send to; a node port matches any address


class UdpFlows:
    """Remembers the endpoints that UDP flows could reach."""

    def __init__(self, family: Family) -> None:
        self._family = family
        self._ports: list[ServicePort] = []

    def forget_stale(self, ports: Sequence[ServicePort]) -> None:
        """Delete the conntrack entries that lead to endpoints which are gone. After a failure, the next call retries.

        Call this after the rules are written, or the next packet would create the entry again.
        """
        udp_ports = [port for port in ports if port.protocol == "udp"]
        if udp_ports == self._ports:
            return
        # An address that no Service has any more has no endpoints either.
        targets: dict[Where, frozenset[Address]] = dict.fromkeys(_targets(self._ports), frozenset())
        targets |= _targets(udp_ports)

        def is_stale(called: Address, reached: Address) -> bool:
            serving = targets.get(called, targets.get((None, called[1])))
            return serving is not None and reached not in serving

        try:
            conntrack.delete_udp_flows(is_stale, self._family)
        except OSError as error:
            log.warning("Failed to delete stale conntrack entries", err=error)
            return
        self._ports = udp_ports


def _targets(ports: Sequence[ServicePort]) -> dict[Where, frozenset[Address]]:
    found: dict[Where, frozenset[Address]] = {}
    for port in ports:
        serving = frozenset((endpoint.address, endpoint.port) for endpoint in port.serving_endpoints)
        for address in (port.cluster_ip, *port.external_ips, *port.load_balancer_ips):
            found[address, port.port] = serving
        if port.node_port:
            found[None, port.node_port] = serving
    return found
