"""The plugins that need only a few lines in the chain: bufsize, loadbalance, cache, hosts and whoami."""

import random
from dataclasses import replace

import dnslib
from dnslib import QTYPE, RCODE

from kubette.cluster_dns import chain, messages
from kubette.cluster_dns.cache import Cache
from kubette.cluster_dns.chain import Handler, Outcome, Plugin, Query
from kubette.cluster_dns.hosts import Hosts
from kubette.cluster_dns.messages import Response

_SHUFFLED_TYPES = (QTYPE.A, QTYPE.AAAA, QTYPE.MX)


def limiting_buffer(bytes_max: int) -> Plugin:
    """Return a plugin that caps the EDNS buffer size, both for the response and for forwarded queries."""

    async def serve(query: Query, following: Handler) -> Outcome:
        option = messages.edns(query.message)
        if option is not None and option.rclass > bytes_max:
            option.rclass = bytes_max
            query = query.asking()
        return await following(query)

    return serve


def load_balancing(rng: random.Random) -> Plugin:
    """Shuffle the addresses, and put them after all other records."""

    def shuffle(records: list[dnslib.RR]) -> list[dnslib.RR]:
        shuffled = [record for record in records if record.rtype in _SHUFFLED_TYPES]
        rng.shuffle(shuffled)
        return [record for record in records if record.rtype not in _SHUFFLED_TYPES] + shuffled

    async def serve(query: Query, following: Handler) -> Outcome:
        outcome = await following(query)
        response = outcome.response
        response = replace(response, answers=shuffle(response.answers), additional=shuffle(response.additional))
        return replace(outcome, response=response)

    return serve


def caching(cache: Cache) -> Plugin:
    async def serve(query: Query, following: Handler) -> Outcome:
        if (cached := cache.find(query.message)) is not None:
            return Outcome(cached, "cache")
        outcome = await following(query)
        if outcome.has_failed:
            return outcome
        return replace(outcome, response=cache.store(query.message, outcome.response))

    return serve


def listing(hosts: Hosts) -> Plugin:
    async def serve(query: Query, following: Handler) -> Outcome:
        listed = hosts.lookup(query.name, query.kind)
        if listed is None:
            return await following(query)
        if not listed.exists:
            return chain.failure(RCODE.SERVFAIL, "hosts")  # It has no SOA record to prove a denial.
        response = Response(is_authoritative=True)
        for record in listed.records:
            data = dnslib.RDMAP[record.type](record.data)
            response.answers.append(dnslib.RR(query.message.q.qname, query.message.q.qtype, 1, record.ttl_s, data))
        return Outcome(response, "hosts")

    return serve


async def whoami(query: Query, following: Handler) -> Outcome:
    """Tell the client its own address and port."""
    name = query.message.q.qname
    kind = "AAAA" if ":" in query.client_address else "A"
    address = dnslib.RR(name, getattr(QTYPE, kind), rdata=dnslib.RDMAP[kind](query.client_address))
    service = name.add("_tcp" if query.is_tcp else "_udp")
    port = dnslib.RR(service, QTYPE.SRV, rdata=dnslib.SRV(port=query.client_port, target="."))
    return Outcome(Response(additional=[address, port], is_authoritative=True), "whoami")
