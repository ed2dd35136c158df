"""Name lookups that fail or hang for chosen pods, whichever server they ask."""

import socket
from collections.abc import Sequence

from dnslib import DNSError, DNSRecord

from kubette.stdx import conntrack, ip_family
from kubette.stdx.conntrack import Flow
from kubette.tools.chaos import names, packet_filter, probes, proofs, sides
from kubette.tools.chaos.failing_dns import SERVFAIL, FailingServer
from kubette.tools.chaos.network_fault import NetworkFault, Place
from kubette.tools.chaos.placement import Plan
from kubette.tools.chaos.request import Request
from kubette.tools.chaos.targets import Site
from kubette.tools.host_view import read_text

RESPONSE_TIMEOUT_S = 3.0
SILENCE_S = 0.5


class BrokenLookups(NetworkFault):
    """A fault on DNS queries. With `fail`, every query gets SERVFAIL at once. With `hang`, it gets no response."""

    def __init__(self, site: Site, request: Request) -> None:
        super().__init__(site, request)
        self._servers: dict[Place, FailingServer] = {}

    def plan(self) -> Plan:
        # Each machine gets only its own pods. So a new pod does not wait for the rules of the other machines.
        chosen = self.addresses(self.left, self.right)
        return {
            name: (sides.Direction(sides.shared(chosen, node.pods), sides.EVERYWHERE),)
            for name, node in self.nodes.items()
        }

    def apply(self, place: Place, directions: Sequence[sides.Direction], devices: Sequence[str]) -> None:
        if self.request.mode == "hang":
            self.tables.drop_of_pods(directions, only_lookups=True)
            return
        if place not in self._servers:
            self._servers[place] = FailingServer(self.cluster.machine(place.name).addresses)
        endpoints = self._servers[place].endpoints
        self.tables.divert_lookups(directions, endpoints)
        chosen = directions[0].sources

        # The kernel has decided once where a socket's packets go. A resolver that keeps its socket would be spared by
        # the fault, or suffer from it after its pod has left the side. A TCP connection is reset by the new server.
        def is_misled(flow: Flow) -> bool:
            is_diverted = flow.reached in endpoints.values()
            return flow.called[1] == packet_filter.DNS_PORT and sides.has(chosen, flow.client[0]) != is_diverted

        for family in endpoints:
            conntrack.delete_flows(is_misled, family, packet_filter.DNS_PORT)

    def forget(self, place: Place) -> None:
        if server := self._servers.pop(place, None):
            server.close()

    def clean_up(self) -> None:
        super().clean_up()
        if self.request.mode == "hang":
            return
        own = packet_filter.own_addresses()

        def is_diverted(called: conntrack.Address, reached: conntrack.Address) -> bool:
            return called[1] == packet_filter.DNS_PORT and called[1] != reached[1] and sides.has(own, reached[0])

        # TCP connections need their entries a little longer, to learn that the server has closed them.
        for family in ip_family.BOTH:
            conntrack.delete_udp_flows(is_diverted, family)

    def hit(self) -> str:
        pods = [end for end in self.ends(self.left) if end.pid]
        expected = None if self.request.mode == "hang" else SERVFAIL
        working = [pod for pod in pods if _look_up(pod, RESPONSE_TIMEOUT_S) not in (None, SERVFAIL)]
        if not working:
            raise names.ChaosError(f"the lookups of {self.left} already fail")
        self.begin()
        for pod in working:
            if _look_up(pod, SILENCE_S if expected is None else RESPONSE_TIMEOUT_S) != expected:
                raise names.ChaosError(f"a lookup from {pod.name} was not affected")
        result = "gets no response" if expected is None else "gets SERVFAIL"
        return f"a name lookup from {proofs.listed([pod.name for pod in working])} now {result}"

    def undo(self) -> str:
        super().undo()
        return "lookups reach their servers again"


def _look_up(pod: probes.End, timeout_s: float) -> int | None:
    """Ask the pod's own name server for the API's Service. Return the response's code, or None without a response."""
    lines = [line.split() for line in read_text(f"/proc/{pod.pid}/root/etc/resolv.conf").splitlines()]
    settings = {words[0]: words[1:] for words in reversed(lines) if len(words) > 1}
    server = settings.get("nameserver", ["127.0.0.1"])[0]
    # The cluster may be offline, so the proof must not depend on an external name.
    domain = next((each for each in settings.get("search", ()) if each.startswith("svc.")), "")
    query = DNSRecord.question(f"kubernetes.default.{domain}" if domain else "localhost").pack()
    family = ip_family.of(server).number
    with Place(pod.name, pod.network).run(lambda: socket.socket(family, socket.SOCK_DGRAM)) as asking:
        asking.settimeout(timeout_s)
        try:
            asking.connect((server, packet_filter.DNS_PORT))
            asking.send(query)
            return int(DNSRecord.parse(asking.recv(1 << 16)).header.rcode)
        except (OSError, DNSError):
            return None
