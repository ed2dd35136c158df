"""From a query's bytes to a response's, through CoreDNS's chain: loadbalance, cache, hosts, kubernetes, forward."""

import random
from collections.abc import Mapping
from dataclasses import dataclass, replace

import dnslib
from dnslib import QTYPE, RCODE

from kubette.cluster_dns import messages, names, query_log
from kubette.cluster_dns.cache import Cache
from kubette.cluster_dns.forwarder import Forwarder
from kubette.cluster_dns.hosts import Hosts
from kubette.cluster_dns.messages import Response
from kubette.cluster_dns.query_metrics import QueryMetrics
from kubette.cluster_dns.zone import Answer, Record, Zone
from kubette.component_base import logs
from kubette.stdx.clock import SYSTEM_CLOCK

__all__ = ["Forwarder", "Resolver"]

log = logs.logger(__name__)

_SOA_TTL_S_MAX = 300
_SOA_TIMERS_S = (7200, 1800, 86400)  # refresh, retry and expire
_ALIAS_HOPS_MAX = 8  # between the zones of this server


@dataclass(frozen=True, slots=True)
class _Query:
    message: dnslib.DNSRecord
    wire: bytes
    is_tcp: bool
    alias_hops: int = 0

    @property
    def name(self) -> str:
        return names.normalize(str(self.message.q.qname))

    @property
    def kind(self) -> str:
        return str(QTYPE.get(self.message.q.qtype))


@dataclass(frozen=True, slots=True)
class _Outcome:
    """A response and the plugin that made it. The cache never sees the failure of a plugin."""

    response: Response
    plugin: str
    has_failed: bool = False


def _failure(rcode: int, plugin: str = "") -> _Outcome:
    return _Outcome(Response(rcode), plugin, has_failed=True)


class Resolver:
    """Answers one query. `stubs` are the forwarders of other server blocks, by zone."""

    def __init__(
        self,
        zone: Zone,
        forwarder: Forwarder | None,
        ttl_s: int,
        metrics: QueryMetrics,
        rng: random.Random,
        stubs: Mapping[str, Forwarder] | None = None,
        hosts: Hosts | None = None,
        is_logged: bool = False,
        *,
        cache: Cache | None = None,
        is_balanced: bool = True,
    ) -> None:
        self._zone = zone
        self._forwarder = forwarder
        self._ttl_s = ttl_s
        self._metrics = metrics
        self._rng = rng
        self._stubs = stubs or {}
        self._hosts = hosts
        self._is_logged = is_logged
        self._cache = cache or _cache_of(forwarder)
        self._is_balanced = is_balanced
        # The loop plugin asks for a name that nobody else does. Seen more than twice, our forwards come back to us.
        self.loop_name = f"{rng.getrandbits(63)}.{rng.getrandbits(63)}"
        self.loop_seen = 0

    def loop_probe(self) -> bytes:
        """The query to send to ourselves once."""
        packed: bytes = dnslib.DNSRecord.question(self.loop_name, "HINFO").pack()
        return packed

    async def resolve(self, wire: bytes, *, tcp: bool, client: str = "") -> bytes | None:
        """None for what is not a query: a server must not answer noise."""
        try:
            message = dnslib.DNSRecord.parse(wire)
        except messages.PARSE_ERRORS:
            return None
        if message.header.qr or not message.questions:
            return None
        started = SYSTEM_CLOCK.monotonic()
        query = _Query(message, wire, tcp)
        outcome = _refusal(message, forwards=self._forwarder is not None) or await self._serve(query)
        try:
            packed = messages.pack(message, outcome.response, tcp)
        except dnslib.DNSLabelError:  # The query's name, or one that was made for it, is too long.
            return None
        rcode = str(RCODE.get(packed[3] & 15))
        took_s = SYSTEM_CLOCK.monotonic() - started
        self._metrics.answered(query.kind, rcode, outcome.plugin, tcp, len(wire), len(packed), took_s)
        if self._is_logged:
            query_log.write(message, client, tcp, len(wire), packed, rcode, took_s)
        return packed

    async def _serve(self, query: _Query) -> _Outcome:
        if query.name == self.loop_name:
            self.loop_seen += 1
        stub_zone = names.closest_zone(query.name, self._stubs)
        # The block of the root zone does not take the cluster's names from the block that serves them.
        if stub_zone == "" and self._zone.origin(query.name) is not None:
            stub_zone = None
        stub = self._stubs[stub_zone] if stub_zone is not None else None
        cache = _cache_of(stub) if stub else self._cache
        cached = cache.find(query.message) if cache else None
        if cached is not None:
            return _Outcome(self._balance(cached), "cache")
        outcome = await (_forward(stub, query) if stub else self._ask_plugins(query))
        response = outcome.response
        if cache is not None and not outcome.has_failed:
            response = cache.store(query.message, response)
        return replace(outcome, response=self._balance(response))

    async def _ask_plugins(self, query: _Query) -> _Outcome:
        listed = self._hosts.lookup(query.name, query.kind) if self._hosts else None
        if listed is not None and not listed.exists:
            return _failure(RCODE.SERVFAIL, "hosts")  # It has no SOA record to prove a denial.
        if listed is not None:
            return _Outcome(Response(answers=self._encode(listed.records, query), is_authoritative=True), "hosts")
        origin = self._zone.origin(query.name)
        if origin is not None and query.kind in ("AXFR", "IXFR"):
            return _failure(RCODE.REFUSED, "kubernetes")
        if origin is not None:
            answer = self._zone.lookup(query.name, query.kind)
            if answer.exists or not self._zone.falls_through(query.name):
                return _Outcome(await self._respond(query, answer, origin), "kubernetes")
        return await _forward(self._forwarder or self._stubs.get(""), query)

    async def _respond(self, query: _Query, answer: Answer, origin: str) -> Response:
        response = Response(RCODE.NOERROR if answer.exists else RCODE.NXDOMAIN, is_authoritative=True)
        response.answers = self._encode(answer.records, query)
        response.additional = self._encode(answer.additional, query)
        if not answer.records:
            response.authority = self._encode([Record(origin, "SOA", origin)], query)
        elif answer.records[-1].type == "CNAME" and query.kind != "CNAME" and query.alias_hops < _ALIAS_HOPS_MAX:
            # Clients do not ask again, so an alias that leaves the zone is followed here.
            message = dnslib.DNSRecord.question(answer.records[-1].data, query.kind)
            if (option := messages.edns(query.message)) is not None:
                message.add_ar(option)
            beyond = await self._serve(_Query(message, bytes(message.pack()), query.is_tcp, query.alias_hops + 1))
            response.answers += beyond.response.answers
            response.is_truncated = beyond.response.is_truncated
        return response

    def _encode(self, records: list[Record], query: _Query) -> list[dnslib.RR]:
        encoded = []
        for record in records:
            ttl_s = self._ttl_s if record.ttl_s is None else record.ttl_s
            if record.type == "SOA":
                ttl_s = min(ttl_s, _SOA_TTL_S_MAX)
            # A client may ask in mixed case and compare the spelling.
            owner = query.message.q.qname if record.name == query.name else record.name
            encoded.append(dnslib.RR(owner, getattr(QTYPE, record.type), ttl=ttl_s, rdata=self._data(record)))
        return encoded

    def _data(self, record: Record) -> dnslib.RD:
        if record.type == "SOA":
            timers = (self._zone.serial, *_SOA_TIMERS_S, self._ttl_s)
            return dnslib.SOA(f"ns.dns.{record.data}", f"hostmaster.{record.data}", timers)
        if isinstance(record.data, tuple):
            return dnslib.SRV(*record.data)
        return dnslib.RDMAP[record.type](record.data)

    def _balance(self, response: Response) -> Response:
        """The loadbalance plugin shuffles the addresses, and puts them after all other records."""
        if not self._is_balanced:
            return response
        return replace(response, answers=self._shuffle(response.answers), additional=self._shuffle(response.additional))

    def _shuffle(self, records: list[dnslib.RR]) -> list[dnslib.RR]:
        shuffled_types = (QTYPE.A, QTYPE.AAAA, QTYPE.MX)
        shuffled = [record for record in records if record.rtype in shuffled_types]
        self._rng.shuffle(shuffled)
        return [record for record in records if record.rtype not in shuffled_types] + shuffled


def _cache_of(forwarder: Forwarder | None) -> Cache | None:
    """Any object with `ask` can stand for a forwarder."""
    return forwarder.cache if isinstance(forwarder, Forwarder) else None


def _refusal(message: dnslib.DNSRecord, forwards: bool) -> _Outcome | None:
    """The error for a query that reaches no plugin."""
    option = messages.edns(message)
    if message.header.opcode not in (dnslib.OPCODE.QUERY, dnslib.OPCODE.NOTIFY):
        return _failure(RCODE.NOTIMP)
    if len(message.questions) != 1:
        return _failure(RCODE.FORMERR)
    if message.q.qclass != dnslib.CLASS.IN and not forwards:
        return _failure(RCODE.REFUSED)
    if option is not None and option.ttl >> 16 & 0xFF:
        return _failure(messages.BAD_VERSION)
    return None


async def _forward(forwarder: Forwarder | None, query: _Query) -> _Outcome:
    if forwarder is None:
        return _failure(RCODE.SERVFAIL)
    wire = await forwarder.ask(query.message, query.wire, query.is_tcp)
    cause = "no upstream server answered"
    if wire is not None:
        try:
            return _Outcome(messages.parse(wire), "forward")
        except messages.PARSE_ERRORS as error:
            cause = f"malformed response: {error}"
    log.error("Failed to forward query", name=query.name, type=query.kind, err=cause)
    return _failure(RCODE.SERVFAIL, "forward")
