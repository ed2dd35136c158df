"""What a server outside that stalls costs the other queries."""

import asyncio
from types import SimpleNamespace

import dnslib
import pytest

from kubette.cluster_dns import configuration, corefile, corefile_tokens, forwarder
from kubette.cluster_dns.corefile_tokens import File
from kubette.cluster_dns.query_metrics import QueryMetrics
from kubette.component_base.monitoring.metrics import Registry
from kubette.stdx.tasks import Scope

QUERY = dnslib.DNSRecord.question("example.com")
FIRST = ("127.0.0.1", 1)
SECOND = ("127.0.0.1", 2)


async def test_a_server_that_failed_is_asked_last_for_a_while(monkeypatch):
    stalling = {FIRST}

    async def exchange(wire, server):
        if server in stalling:
            raise TimeoutError
        return server

    monkeypatch.setattr(forwarder, "_exchange", exchange)
    clock = SimpleNamespace(monotonic=lambda: 0)
    registry = Registry()
    both = forwarder.Forwarder([FIRST, SECOND], 0, clock, QueryMetrics(registry))
    assert await both.ask(QUERY, QUERY.pack()) == SECOND
    stalling.clear()
    assert await both.ask(QUERY, QUERY.pack()) == SECOND
    clock.monotonic = lambda: 60
    assert await both.ask(QUERY, QUERY.pack()) == FIRST
    assert {
        'coredns_proxy_healthcheck_failures_total{proxy_name="forward",to="127.0.0.1:1"} 1',
        'coredns_proxy_request_duration_seconds_count{proxy_name="forward",rcode="NOERROR",to="127.0.0.1:2"} 2',
        "coredns_forward_healthcheck_broken_total 0",
    } <= set(registry.render().splitlines())


async def test_a_query_beyond_the_limit_is_refused_at_once(monkeypatch):
    is_asked = asyncio.Event()

    async def stall(wire, server):
        is_asked.set()
        await asyncio.Event().wait()

    monkeypatch.setattr(forwarder, "_exchange", stall)
    resolver = resolver_with("max_concurrent 1")
    async with Scope() as scope:
        scope.start(resolver.resolve(QUERY.pack(), tcp=False))
        await is_asked.wait()
        response = await resolver.resolve(QUERY.pack(), tcp=False)
    assert dnslib.DNSRecord.parse(response).header.rcode == dnslib.RCODE.REFUSED


def resolver_with(option):
    text = f".:53 {{\nforward . 127.0.0.1:1 127.0.0.1:2 {{\n{option}\n}}\n}}"
    made = configuration.build(corefile.parse_blocks(File("Corefile", text), {}), QueryMetrics(Registry()))
    (resolver,) = made.dns.values()
    return resolver


@pytest.mark.parametrize(
    ("option", "first", "second", "result"),
    [
        ("", ["REFUSED"], ["NOERROR"], "REFUSED"),
        ("failover SERVFAIL refused", ["REFUSED"], ["NOERROR"], "NOERROR"),
        ("failover BADCOOKIE\nfailover REFUSED", ["REFUSED"], ["NOERROR"], "NOERROR"),
        ("failover BADCOOKIE", ["BADCOOKIE"], ["NOERROR"], "NOERROR"),
        ("failover REFUSED", ["NXDOMAIN"], ["NOERROR"], "NXDOMAIN"),
        ("failover REFUSED", ["REFUSED"], ["REFUSED"], "REFUSED"),
        ("", [TimeoutError(), "NOERROR"], [ConnectionRefusedError()], "NOERROR"),
        ("", [ConnectionRefusedError()], [ConnectionRefusedError()], "SERVFAIL"),
    ],
)
async def test_a_query_goes_on_after_a_failover_code_or_a_timeout(monkeypatch, option, first, second, result):
    outcomes = {FIRST: iter(first), SECOND: iter(second)}

    async def exchange(wire, server):
        outcome = next(outcomes[server])
        if isinstance(outcome, OSError):
            raise outcome
        reply = QUERY.reply()
        upper, reply.header.rcode = divmod((dnslib.RCODE.reverse | {"BADCOOKIE": 23})[outcome], 16)
        reply.add_ar(dnslib.EDNS0(ext_rcode=upper))
        return bytes(reply.pack())

    monkeypatch.setattr(forwarder, "_exchange", exchange)
    response = await resolver_with(option).resolve(QUERY.pack(), tcp=False)
    assert dnslib.RCODE[dnslib.DNSRecord.parse(response).header.rcode] == result


@pytest.mark.parametrize(
    ("code", "message"),
    [("NOERROR", "cannot be used"), ("NOPE", "not a valid rcode"), ("", "Wrong argument count.*'failover'")],
)
def test_failover_takes_only_codes_of_failures(code, message):
    with pytest.raises(corefile_tokens.CorefileError, match=message):
        resolver_with(f"failover {code}")


@pytest.mark.parametrize(("limit", "message"), [("-1", "can't be negative"), ("many", "invalid syntax"), ("", "count")])
def test_max_concurrent_takes_a_number(limit, message):
    with pytest.raises(corefile_tokens.CorefileError, match=message):
        resolver_with(f"max_concurrent {limit}")
