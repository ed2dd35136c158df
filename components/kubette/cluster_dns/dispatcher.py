"""Parses a query, passes it to the server block whose zone is closest to the name, and encodes the response."""

from collections.abc import Mapping
from dataclasses import dataclass

import dnslib
from dnslib import RCODE

from kubette.cluster_dns import chain, messages, names, output, query_log
from kubette.cluster_dns.chain import Outcome, Query
from kubette.cluster_dns.query_metrics import QueryMetrics
from kubette.stdx import ip_family
from kubette.stdx.clock import SYSTEM_CLOCK


@dataclass(frozen=True, slots=True)
class Service:
    """One zone of a server block at one address: its plugins, and what is reported about its queries."""

    handler: chain.Handler
    metrics: QueryMetrics | None = None
    log_rules: tuple[query_log.Rule, ...] = ()
    logs_errors: bool = False
    is_debugged: bool = False
    forwards: bool = False


class Dispatcher:
    """Answers the queries that arrive at one address."""

    def __init__(self, services: Mapping[str, Service]) -> None:
        self._services = services
        self._forwards = any(service.forwards for service in services.values())

    async def resolve(self, wire: bytes, *, tcp: bool, client: str = "") -> bytes | None:
        """Return the encoded response. Return None if `wire` is not a query, as a server must not answer noise."""
        try:
            message = dnslib.DNSRecord.parse(wire)
        except messages.PARSE_ERRORS:
            return None
        if message.header.qr or not message.questions:
            return None
        started = SYSTEM_CLOCK.monotonic()
        address, _, port = client.rpartition(":")
        address = address.strip("[]")
        name = names.normalize(str(message.q.qname))
        query = Query(message, wire, name, tcp, address, int(port or 0), self._serve)
        outcome = _refusal(message, self._forwards) or await self._serve(query)
        try:
            packed = messages.pack(message, outcome.response, tcp)
        except dnslib.DNSLabelError:  # The query's name, or one that was made for it, is too long.
            return None
        if service := self._service(name):
            _report(service, query, outcome, packed, SYSTEM_CLOCK.monotonic() - started)
        return packed

    def _service(self, name: str) -> Service | None:
        zone = names.closest_zone(name, self._services)
        return None if zone is None else self._services[zone]

    async def _serve(self, query: Query) -> Outcome:
        service = self._service(query.name)
        if service is None:
            return chain.failure(RCODE.REFUSED)
        try:
            outcome = await service.handler(query)
        except Exception as error:
            if service.is_debugged:  # The plugin debug lets a fault end the server, to show where it happened.
                raise
            if service.metrics:
                service.metrics.panics.inc()
            output.error(f"Recovered from panic in server: {error!r}")
            return chain.failure(RCODE.SERVFAIL)
        if outcome.error and service.logs_errors:
            output.error(f"plugin/errors: {outcome.response.rcode} {query.name}. {query.kind}: {outcome.error}")
        return outcome


def _refusal(message: dnslib.DNSRecord, forwards: bool) -> Outcome | None:
    """Return the error for a query that must not reach any plugin, or None if the query is acceptable."""
    option = messages.edns(message)
    if message.header.opcode not in (dnslib.OPCODE.QUERY, dnslib.OPCODE.NOTIFY):
        return chain.failure(RCODE.NOTIMP)
    if len(message.questions) != 1:
        return chain.failure(RCODE.FORMERR)
    if message.q.qclass != dnslib.CLASS.IN and not forwards:
        return chain.failure(RCODE.REFUSED)
    if option is not None and option.ttl >> 16 & 0xFF:
        return chain.failure(messages.BAD_VERSION)
    return None


def _report(service: Service, query: Query, outcome: Outcome, packed: bytes, took_s: float) -> None:
    rcode = str(RCODE.get(packed[3] & 15))
    if service.metrics:
        service.metrics.answered(query.kind, rcode, outcome.plugin, query.is_tcp, len(query.wire), len(packed), took_s)
    if line_format := query_log.format_for(service.log_rules, query.name, outcome.response):
        client = ip_family.host_port(query.client_address, query.client_port)
        query_log.write(query.message, client, query.is_tcp, len(query.wire), packed, rcode, took_s, line_format)
