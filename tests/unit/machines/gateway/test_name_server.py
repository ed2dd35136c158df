"""Which of the host's name servers gives a machine its response."""

import asyncio
import socket

import dnslib
import pytest

from kubette.machines.gateway.egress import names

QUERY = dnslib.DNSRecord.question("example.test")
FIRST = "127.0.0.1"
SECOND = "127.0.0.2"


def response(code):
    reply = QUERY.reply()
    reply.header.rcode = dnslib.RCODE.reverse[code]
    return bytes(reply.pack())


@pytest.fixture
def ask(tmp_path, monkeypatch):
    path = tmp_path / "resolv.conf"
    path.write_text(f"nameserver {FIRST}\nnameserver {SECOND}\n")
    monkeypatch.setattr(names, "RESOLV_CONF", path)
    monkeypatch.setattr(names, "SERVER_TIMEOUT_S", 0.01)

    async def code_with(exchange):
        server = names.NameServer(None, is_offline=False)
        monkeypatch.setattr(server, "_exchange", exchange)
        wire = await server._answer(QUERY.pack(), socket.SOCK_DGRAM)
        return dnslib.RCODE[dnslib.DNSRecord.parse(wire).header.rcode]

    return code_with


@pytest.mark.parametrize(
    ("first", "second", "result"),
    [
        ("REFUSED", "NOERROR", "NOERROR"),
        ("SERVFAIL", "NXDOMAIN", "NXDOMAIN"),
        ("NXDOMAIN", "NOERROR", "NXDOMAIN"),
        ("REFUSED", "", "REFUSED"),
        ("", "", "SERVFAIL"),
    ],
)
async def test_the_next_server_is_asked_only_after_a_failure(ask, first, second, result):
    async def exchange(wire, kind, server):
        code = first if server == FIRST else second
        return response(code) if code else b""

    assert await ask(exchange) == result


async def test_a_slow_servers_response_counts_after_the_next_server_was_asked(ask):
    is_second_asked = asyncio.Event()

    async def exchange(wire, kind, server):
        if server == SECOND or is_second_asked.is_set():
            is_second_asked.set()
            await asyncio.Event().wait()
        await is_second_asked.wait()
        return response("NOERROR")

    assert await ask(exchange) == "NOERROR"


async def test_a_query_fails_if_every_server_stays_silent(ask, monkeypatch):
    monkeypatch.setattr(names, "QUERY_TIMEOUT_S", 0.03)
    assert await ask(lambda *_: asyncio.Event().wait()) == "SERVFAIL"
