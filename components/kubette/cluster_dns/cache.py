"""CoreDNS's cache plugin. It keeps responses, and gives every record of a response the same bounded TTL."""

from dataclasses import dataclass, replace

import dnslib
from dnslib import RCODE

from kubette.cluster_dns import messages, names
from kubette.cluster_dns.messages import Response
from kubette.cluster_dns.query_metrics import QueryMetrics
from kubette.stdx import derived
from kubette.stdx.clock import Clock

CAPACITY = 9984
TTL_S_MIN = 5


@dataclass(frozen=True, slots=True)
class Rule:
    """How responses of one kind are kept. The TTL is bounded even in the zones where they are not kept."""

    ttl_s_max: int
    ttl_s_min: int = TTL_S_MIN
    disabled_zones: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class Settings:
    success: Rule = Rule(3600)
    denial: Rule = Rule(1800)
    servfail_s: int = 5
    keeps_ttl: bool = False
    zones: tuple[str, ...] = ("",)


@dataclass(frozen=True, slots=True)
class _Key:
    name: str
    kind: int
    record_class: int
    wants_dnssec: bool
    is_checking_disabled: bool


@dataclass(frozen=True, slots=True)
class _Entry:
    response: Response
    stored_at: float
    ttl_s: int


class Cache:
    def __init__(self, settings: Settings, clock: Clock, metrics: QueryMetrics) -> None:
        self._settings = settings
        self._clock = clock
        self._metrics = metrics
        self._entries = derived.Dict[_Key, _Entry]()

    def sizes(self) -> dict[str, int]:
        """Count the entries of each type. As in CoreDNS, an expired one counts until it is replaced."""
        denials = sum(_is_denial(entry.response) for entry in self._entries.values())
        return {"denial": denials, "success": len(self._entries) - denials}

    def find(self, query: dnslib.DNSRecord) -> Response | None:
        """Return the cached response with its remaining time as the TTL, or None on a miss."""
        key = _key(query)
        if names.closest_zone(key.name, self._settings.zones) is None:
            return None
        entry = self._entries.get(key)
        left_s = entry.ttl_s - int(self._clock.monotonic() - entry.stored_at) if entry else 0
        if entry is None or left_s <= 0:
            self._metrics.looked_up(False)
            return None
        self._metrics.looked_up(True, _is_denial(entry.response))
        response = _with_ttl(entry.response, entry.ttl_s if self._settings.keeps_ttl else left_s)
        # Some resolvers drop a response that is not authoritative, so CoreDNS sets the flag on all of these.
        response.is_authoritative = True
        return response

    def store(self, query: dnslib.DNSRecord, response: Response) -> Response:
        """Keep the response if it may be kept, and return it as the client gets it."""
        key = _key(query)
        if names.closest_zone(key.name, self._settings.zones) is None:
            return response
        rule = self._settings.denial if _is_denial(response) else self._settings.success
        ttl_s = min(max(_shortest_ttl_s(response), rule.ttl_s_min), rule.ttl_s_max)
        if response.rcode == RCODE.SERVFAIL:
            ttl_s = self._settings.servfail_s
        is_disabled = names.closest_zone(key.name, rule.disabled_zones) is not None
        is_kept = response.rcode == RCODE.NOERROR or _is_denial(response)
        if is_kept and not is_disabled and not response.is_truncated:
            self._entries[key] = _Entry(response, self._clock.monotonic(), ttl_s)
            if len(self._entries) > CAPACITY:
                self._entries.popitem(last=False)
        return _with_ttl(response, ttl_s)


def _key(query: dnslib.DNSRecord) -> _Key:
    name = names.normalize(str(query.q.qname))
    return _Key(name, query.q.qtype, query.q.qclass, messages.wants_dnssec(query), bool(query.header.cd))


def _is_denial(response: Response) -> bool:
    return response.is_denial or response.rcode == RCODE.SERVFAIL


def _shortest_ttl_s(response: Response) -> int:
    records = [*response.answers, *response.authority, *response.additional]
    return min((int(record.ttl) for record in records), default=TTL_S_MIN)


def _with_ttl(response: Response, ttl_s: int) -> Response:
    def copy(records: list[dnslib.RR]) -> list[dnslib.RR]:
        return [dnslib.RR(record.rname, record.rtype, record.rclass, ttl_s, record.rdata) for record in records]

    answers, authority, additional = map(copy, response.sections)
    return replace(response, answers=answers, authority=authority, additional=additional)
