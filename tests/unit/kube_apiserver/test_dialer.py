"""How the API server reaches a kubelet, a pod, a Service or a webhook, and how long it waits for them."""

import asyncio

import pytest

from kubette.kube_apiserver.extensions.webhooks.client import WebhookClient, WebhookError
from kubette.kube_apiserver.proxying.kubelet_location import Location
from kubette.kube_apiserver.proxying.node_proxy import Dialer, DialError
from kubette.program_options.kube_apiserver import options


@pytest.mark.looptime
@pytest.mark.parametrize(
    ("flags", "is_kubelet", "waited_s"), [([], True, 30), ([], False, 30), (["--kubelet-timeout=2s"], True, 2)]
)
async def test_a_silent_backend_gets_upstreams_time_unless_the_flag_is_set(monkeypatch, flags, is_kubelet, waited_s):
    loop = asyncio.get_running_loop()
    monkeypatch.setattr(asyncio, "open_connection", lambda *_, **__: loop.create_future())
    dialer = Dialer(options.flag_set().parse(flags))
    began = loop.time()
    with pytest.raises(DialError, match="dial tcp node01:10250: i/o timeout"):
        await dialer.open(Location("http", "node01", 10250, "/"), is_kubelet)
    assert loop.time() - began == pytest.approx(waited_s)


@pytest.fixture
async def proxy(monkeypatch):
    """A proxy that refuses every request. The fixture is the list of their first lines."""
    asked = []

    async def refuse(reader, writer):
        asked.append((await reader.readuntil(b"\r\n\r\n")).decode().splitlines()[0])
        writer.write(b"HTTP/1.1 403 Forbidden\r\nContent-Length: 0\r\n\r\n")
        writer.close()

    async with await asyncio.start_server(refuse, "127.0.0.1") as server:
        monkeypatch.setenv("HTTPS_PROXY", f"http://127.0.0.1:{server.sockets[0].getsockname()[1]}")
        monkeypatch.setenv("NO_PROXY", "other")
        yield asked


async def test_a_kubelet_is_reached_through_the_proxy_of_the_environment(proxy):
    dialer = Dialer(options.flag_set().parse([]))
    with pytest.raises(DialError, match="proxyconnect tcp: 403 Forbidden"):
        await dialer.open(Location("https", "node01.invalid", 10250, "/", may_use_proxy=True), True)
    assert proxy == ["CONNECT node01.invalid:10250 HTTP/1.1"]


@pytest.mark.more
async def test_a_proxy_is_asked_for_a_webhook_by_the_name_of_its_service(proxy):
    client = WebhookClient(resolver=None)
    with pytest.raises(WebhookError, match="Forbidden"):
        await client.post({"service": {"namespace": "shop", "name": "hook", "port": 443}}, {})
    await client.connections.close()
    assert proxy == ["CONNECT hook.shop.svc:443 HTTP/1.1"]


@pytest.mark.parametrize("host", ["a..b", "a" * 64, "a\0b"])
async def test_a_node_whose_address_is_no_name_cannot_be_reached(host):
    dialer = Dialer(options.flag_set().parse([]))
    with pytest.raises(DialError, match=r"dial tcp: lookup .*: no such host"):
        await dialer.open(Location("https", host, 10250, "/"), True)


async def test_a_proxy_whose_address_is_no_name_cannot_be_reached(monkeypatch):
    monkeypatch.setenv("HTTPS_PROXY", "http://a..b:1")
    dialer = Dialer(options.flag_set().parse([]))
    with pytest.raises(DialError, match=r"proxyconnect tcp: dial tcp: lookup a\.\.b: no such host"):
        await dialer.open(Location("https", "node01.invalid", 10250, "/", may_use_proxy=True), True)
