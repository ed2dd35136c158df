"""Logs and upgraded connections through the API server to a kubelet, here a small TLS server that says what it was
asked.
"""

import asyncio
import base64
import contextlib
import json
import ssl
from collections.abc import AsyncIterator
from types import SimpleNamespace
from typing import Any

import aiohttp
import pytest
import pytest_asyncio

from harness.kube_api import api_in_process, extension_server
from harness.kube_api.api_in_process import TOKEN, Api
from harness.kube_api.custom_resources import MERGE
from harness.kube_api.extension_server import Raw
from harness.tls import pki
from kubette.kube_apiserver.auth import authenticators
from kubette.kube_apiserver.auth.interfaces import Unauthorized
from kubette.kube_apiserver.proxying import node_proxy
from kubette.kube_apiserver.verbs import watch as watch_verb

pytestmark = [pytest.mark.slow, pytest.mark.asyncio(loop_scope="module")]


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def server(tmp_path_factory: pytest.TempPathFactory) -> AsyncIterator[Api]:
    async with api_in_process.running(tmp_path_factory.mktemp("streams")) as one:
        yield one


async def _kubelet(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    """Streams a log in two chunks; upgrades to whatever is asked and echoes; refuses pods called `refused`."""
    head = (await reader.readuntil(b"\r\n\r\n")).decode()
    target = head.split(" ")[1]
    if target.startswith("/containerLogs/default/refused/"):
        writer.write(
            b"HTTP/1.1 400 Bad Request\r\nContent-Length: 53\r\n\r\n"
            b'container "c" in pod "refused" is waiting to start: x'
        )
    elif "/refused" in target:
        writer.write(b"HTTP/1.1 404 Not Found\r\nContent-Length: 18\r\n\r\npod does not exist")
    elif target.startswith("/containerLogs"):
        writer.write(b"HTTP/1.1 200 OK\r\nContent-Type: text/plain\r\nTransfer-Encoding: chunked\r\n\r\n")
        for part in (b"one\n", target.encode() + b"\n"):
            writer.write(b"%x\r\n%b\r\n" % (len(part), part))
        writer.write(b"0\r\n\r\n")
    else:
        protocol = (
            next(line for line in head.split("\r\n") if line.lower().startswith("upgrade:")).partition(":")[2].strip()
        )
        assert "authorization" not in head.lower()
        writer.write(
            f"HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: {protocol}\r\n\r\n{target}\n".encode()
        )
        while data := await reader.read(65536):
            writer.write(data)
            await writer.drain()
    await writer.drain()
    writer.close()


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def kubelet(tmp_path_factory: pytest.TempPathFactory, server: Api) -> AsyncIterator[int]:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    issued = pki.Authority(tmp_path_factory.mktemp("kubelet"), "nodes").issue("n1")
    context.load_cert_chain(issued.cert, issued.key)
    listener = await asyncio.start_server(_kubelet, "127.0.0.1", 0, ssl=context)
    async with listener:
        port = listener.sockets[0].getsockname()[1]
        await _prepare(server, port)
        yield port


async def _request(server: Api, method: str, path: str, body: Any = None) -> tuple[int, bytes]:
    headers = {"Authorization": f"Bearer {TOKEN}", "Content-Type": "application/json"}
    connector = aiohttp.TCPConnector(ssl=ssl._create_unverified_context())
    async with aiohttp.ClientSession(connector=connector) as session:
        async with session.request(
            method, server.url + path, data=json.dumps(body) if body is not None else None, headers=headers
        ) as response:
            return response.status, await response.read()


QUIET = "/api/v1/secrets?watch=1&allowWatchBookmarks=true"
PODS = "/api/v1/namespaces/default/pods"


async def _prepare(server: Api, port: int) -> None:
    status = {
        "addresses": [{"type": "InternalIP", "address": "127.0.0.1"}],
        "daemonEndpoints": {"kubeletEndpoint": {"Port": port}},
    }
    code, body = await _request(server, "POST", "/api/v1/nodes", {"metadata": {"name": "n1"}, "status": status})
    assert code == 201, body
    await _request(server, "POST", "/api/v1/namespaces/default/serviceaccounts", {"metadata": {"name": "default"}})
    for name in ("web", "refused"):
        pod = {"metadata": {"name": name}, "spec": {"nodeName": "n1", "containers": [{"name": "c", "image": "x"}]}}
        await _request(server, "POST", PODS, pod)


async def _upgrade(server: Api, path: str, protocol: str) -> tuple[str, asyncio.StreamReader, asyncio.StreamWriter]:
    host, port = server.url.removeprefix("https://").split(":")
    reader, writer = await asyncio.open_connection(host, int(port), ssl=ssl._create_unverified_context())
    head = (
        f"POST {path} HTTP/1.1\r\nHost: x\r\nAuthorization: Bearer {TOKEN}\r\nConnection: Upgrade\r\n"
        f"Upgrade: {protocol}\r\n"
    )
    if protocol == "websocket":
        head = (
            head.replace("POST", "GET", 1)
            + "Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\nSec-WebSocket-Version: 13\r\n"
        )
    writer.write((head + "\r\n").encode())
    answer = await asyncio.wait_for(reader.readuntil(b"\r\n\r\n"), 10)
    return answer.decode(), reader, writer


@pytest.mark.parametrize("protocol", ["websocket", "SPDY/3.1"])
async def test_an_upgraded_connection_is_passed_through_as_bytes(server: Api, kubelet: int, protocol: str) -> None:
    answer, reader, writer = await _upgrade(server, f"{PODS}/web/exec?command=sh&stdout=true", protocol)
    assert answer.startswith("HTTP/1.1 101")
    assert await reader.readline() == b"/exec/default/web/c?output=1&command=sh\n"
    sent = bytes(range(256)) * 4096  # a megabyte: more than any buffer on the way
    writer.write(sent)
    assert await asyncio.wait_for(reader.readexactly(len(sent)), 20) == sent
    writer.close()


async def test_a_refusal_of_the_kubelet_reaches_the_client_as_a_status(server: Api, kubelet: int) -> None:
    answer, reader, writer = await _upgrade(server, f"{PODS}/refused/attach", "SPDY/3.1")
    assert answer.startswith("HTTP/1.1 404")
    body = json.loads(
        await asyncio.wait_for(reader.readexactly(int(answer.lower().split("content-length: ")[1].split("\r")[0])), 10)
    )
    assert (body["kind"], body["message"]) == ("Status", "pod does not exist")
    writer.close()


async def test_exec_without_upgrade_is_a_bad_request(server: Api, kubelet: int) -> None:
    code, body = await _request(server, "POST", f"{PODS}/web/exec?command=sh")
    assert (code, json.loads(body)["message"]) == (400, "Upgrade request required")


async def test_logs_are_streamed_from_the_kubelet(server: Api, kubelet: int) -> None:
    code, body = await _request(server, "GET", f"{PODS}/web/log?tailLines=5&timestamps=true")
    assert (code, body) == (200, b"one\n/containerLogs/default/web/c?timestamps=true&tailLines=5\n")


@pytest.mark.parametrize(("protocol", "decode"), [("binary.k8s.io", bytes), ("base64.binary.k8s.io", base64.b64decode)])
async def test_logs_are_sent_over_a_websocket(server, kubelet, protocol, decode):
    headers = {"Authorization": f"Bearer {TOKEN}"}
    async with aiohttp.ClientSession(connector=aiohttp.TCPConnector(ssl=False), headers=headers) as session:
        async with session.ws_connect(f"{server.url}{PODS}/web/log", protocols=[protocol]) as socket:
            messages = [decode(message.data) async for message in socket]
        with pytest.raises(aiohttp.WSServerHandshakeError, match="400"):
            await session.ws_connect(f"{server.url}{PODS}/refused/log", protocols=[protocol])
    assert messages[0] == b""
    assert b"".join(messages) == b"one\n/containerLogs/default/web/c\n"


async def test_logs_that_the_kubelet_refuses_are_a_status(server: Api, kubelet: int) -> None:
    code, body = await _request(server, "GET", f"{PODS}/refused/log")
    answer = json.loads(body)
    assert (code, answer["reason"], answer["message"]) == (
        400,
        "BadRequest",
        'container "c" in pod "refused" is waiting to start: x',
    )


async def test_what_follows_a_refused_upgrade_does_not_ride_on_the_servers_identity(server: Api, kubelet: int) -> None:
    _, reader, writer = await _upgrade(server, f"{PODS}/refused/attach", "SPDY/3.1")
    writer.write(b"GET /containerLogs/default/web/c HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n")
    assert b"system:anonymous" in await asyncio.wait_for(reader.read(), 20)
    writer.close()


async def test_a_watch_of_tables_marks_the_end_of_its_initial_events_in_a_row(server):
    headers = {"Authorization": f"Bearer {TOKEN}", "Accept": "application/json;as=Table;v=v1;g=meta.k8s.io"}
    query = "watch=1&sendInitialEvents=true&allowWatchBookmarks=true&resourceVersionMatch=NotOlderThan"
    async with aiohttp.ClientSession(connector=aiohttp.TCPConnector(ssl=False), headers=headers) as session:
        async with session.get(f"{server.url}/api/v1/namespaces/default/secrets?{query}") as response:
            event = json.loads(await response.content.readline())
    assert event["type"] == "BOOKMARK"
    assert event["object"]["rows"][0]["object"]["metadata"]["annotations"] == {"k8s.io/initial-events-end": "true"}


async def test_a_browser_watches_with_its_token_as_a_subprotocol(server: Api) -> None:
    token = base64.urlsafe_b64encode(TOKEN.encode()).decode().rstrip("=")
    offered = [f"base64url.bearer.authorization.k8s.io.{token}", "binary.k8s.io"]
    connector = aiohttp.TCPConnector(ssl=ssl._create_unverified_context())
    async with aiohttp.ClientSession(connector=connector) as session:
        async with session.ws_connect(f"{server.url}/api/v1/namespaces?watch=1", protocols=offered) as watch:
            # A browser hangs up when none of what it offered is taken; its token is none of it.
            assert watch.protocol == "binary.k8s.io"
            event = json.loads((await watch.receive(timeout=20)).data)
            assert (event["type"], event["object"]["kind"]) == ("ADDED", "Namespace")


@pytest.mark.parametrize("encoded", ["YQ==", "Pz8/"])
async def test_a_token_as_a_subprotocol_has_the_url_alphabet_and_no_padding(encoded: str) -> None:
    request = SimpleNamespace(headers={"Sec-WebSocket-Protocol": authenticators.TOKEN_PROTOCOL + encoded})
    with pytest.raises(Unauthorized, match="token encoding"):
        authenticators.bearer_token(request)


async def test_a_watch_over_a_websocket_responds_to_a_ping_and_to_a_close(server: Api) -> None:
    headers = {"Authorization": f"Bearer {TOKEN}"}
    url = f"{server.url}/api/v1/namespaces/default/limitranges?watch=1"
    async with aiohttp.ClientSession(connector=aiohttp.TCPConnector(ssl=False), headers=headers) as session:
        async with session.ws_connect(url, autoping=False) as watch:
            await watch.ping(b"still there?")
            reply = await watch.receive(timeout=60)
            assert (reply.type, reply.data) == (aiohttp.WSMsgType.PONG, b"still there?")
        assert watch.close_code == aiohttp.WSCloseCode.OK
        async with session.ws_connect(f"{url}&timeoutSeconds=1") as watch:
            reply = await watch.receive(timeout=60)
            assert (reply.type, reply.data) == (aiohttp.WSMsgType.CLOSE, aiohttp.WSCloseCode.OK)


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def session(server):
    headers = {"Authorization": f"Bearer {TOKEN}"}
    connector = aiohttp.TCPConnector(ssl=False)
    timeout = aiohttp.ClientTimeout(60)
    async with aiohttp.ClientSession(server.url, connector=connector, headers=headers, timeout=timeout) as made:
        yield made


@pytest.mark.parametrize(
    ("options", "wanted"),
    [
        ("sendInitialEvents=true&allowWatchBookmarks=true", ["ADDED", "ADDED", "BOOKMARK", "DELETED", "DELETED"]),
        ("sendInitialEvents=true", ["ADDED", "ADDED", "DELETED", "DELETED"]),
        ("sendInitialEvents=false&allowWatchBookmarks=true", ["DELETED", "DELETED"]),
    ],
)
async def test_a_watch_begins_with_the_state_only_if_asked(server, session, monkeypatch, options, wanted):
    monkeypatch.setattr(watch_verb, "CHUNK_BYTES", 1)
    path = "/api/v1/namespaces/default/configmaps"
    for name in "ab":
        await server("POST", path, {"metadata": {"name": name}})
    async with session.get(f"{path}?watch=1&resourceVersionMatch=NotOlderThan&{options}") as response:
        await server("DELETE", path)
        assert [json.loads(await response.content.readline())["type"] for _ in wanted] == wanted


async def test_an_idle_watch_gets_bookmarks_of_the_current_revision(server, session, monkeypatch):
    monkeypatch.setattr(watch_verb, "BOOKMARK_S", 0.01)
    before = server.app.feed.revision
    async with session.get(f"{QUIET}&resourceVersionMatch=NotOlderThan&sendInitialEvents=false") as response:
        event = json.loads(await response.content.readline())
    assert before <= int(event["object"]["metadata"].pop("resourceVersion")) <= server.app.feed.revision
    assert (event["type"], event["object"]["kind"]) == ("BOOKMARK", "Secret")
    assert "annotations" not in event["object"]["metadata"]


async def test_a_watch_gets_a_last_bookmark_before_its_timeout(session, monkeypatch):
    monkeypatch.setattr(watch_verb, "_LAST_BOOKMARK_S", 29.5)
    async with session.get(f"{QUIET}&timeoutSeconds=30") as response:
        events = [json.loads(await response.content.readline()) for _ in range(2)]
    assert [event["type"] for event in events] == ["BOOKMARK", "BOOKMARK"]
    assert ["annotations" in event["object"]["metadata"] for event in events] == [True, False]


@contextlib.asynccontextmanager
async def _raw(server, *lines):
    host, port = server.url.removeprefix("https://").split(":")
    reader, writer = await asyncio.open_connection(host, int(port), ssl=ssl._create_unverified_context())
    with contextlib.closing(writer):
        writer.write("\r\n".join([*lines, "Host: x", f"Authorization: Bearer {TOKEN}", "", ""]).encode())
        async with asyncio.timeout(20):
            yield reader, writer


@pytest.mark.parametrize(
    ("path", "start"), [(f"{PODS}/web/log", b"one\n"), (f"{PODS}?watch=1&timeoutSeconds=1", b'{"type"')]
)
async def test_a_stream_over_http_1_0_ends_with_its_connection(server, kubelet, path, start):
    async with _raw(server, f"GET {path} HTTP/1.0", "Connection: keep-alive") as (reader, _):
        head, _, body = (await reader.read()).partition(b"\r\n\r\n")
    assert head.startswith(b"HTTP/1.0 200")
    assert b"Audit-Id" in head
    assert body.startswith(start)


async def test_a_waiting_client_is_asked_for_its_body_unless_it_is_refused(server):
    headers = ("Expect: 100-continue", "Content-Length: 2")
    async with _raw(server, "POST /apis/authentication.k8s.io/v1/selfsubjectreviews HTTP/1.1", *headers) as (
        reader,
        writer,
    ):
        assert await reader.readuntil(b"\r\n\r\n") == b"HTTP/1.1 100 Continue\r\n\r\n"
        writer.write(b"{}")
        assert await reader.readline() == b"HTTP/1.1 201 Created\r\n"
    async with _raw(server, "POST /api/v1/none HTTP/1.1", *headers) as (reader, _):
        head = await reader.readuntil(b"\r\n\r\n")
    assert head.startswith(b"HTTP/1.1 404")
    assert b"Connection: close" in head


@pytest.mark.parametrize(
    ("query", "code"),
    [("1", 410), ("999999&sendInitialEvents=true&resourceVersionMatch=NotOlderThan&allowWatchBookmarks=true", 504)],
)
async def test_a_watch_from_a_version_that_the_cache_lacks_ends_with_an_error(server, session, query, code):
    # On a new etcd, the cache has every revision until it lists again.
    server.app.core.resources.by_group("", "podtemplates").store.cacher.reset()
    async with session.get(f"/api/v1/podtemplates?watch=1&resourceVersion={query}") as response:
        event = json.loads(await response.read())
    assert (event["type"], event["object"]["code"]) == ("ERROR", code)


@pytest.mark.parametrize(
    ("path", "target"),
    [
        ("portforward?ports=80", b"/portForward/default/web?port=80\n"),
        ("attach?stdin=1&tty=1&command=sh", b"/attach/default/web/c?input=1&tty=1\n"),
    ],
)
async def test_the_kubelet_gets_the_options_of_a_stream_in_its_own_words(server, kubelet, path, target):
    _, reader, writer = await _upgrade(server, f"{PODS}/web/{path}", "SPDY/3.1")
    assert await reader.readline() == target
    writer.close()


async def test_a_log_is_not_sent_in_an_unknown_protocol(session, kubelet):
    with pytest.raises(aiohttp.WSServerHandshakeError, match="403"):
        await session.ws_connect(f"{PODS}/web/log", protocols=["odd"])


SERVICES = "/api/v1/namespaces/default/services"


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def site(server, kubelet, tmp_path_factory):
    """A web server on loopback, as the pod `site` and as the port `web` of the service `site`."""
    with extension_server.running(tmp_path_factory.mktemp("site")) as other:
        container = {"name": "c", "image": "x", "ports": [{"containerPort": other.server_port}]}
        await server("POST", PODS, {"metadata": {"name": "site"}, "spec": {"containers": [container]}})
        await server("PATCH", f"{PODS}/site/status", {"status": {"podIP": "127.0.0.1"}}, content_type=MERGE)
        ports = [{"name": "idle", "port": 1}, {"name": "web", "port": 2}]
        await server("POST", SERVICES, {"metadata": {"name": "site"}, "spec": {"ports": ports}})
        # Validation refuses an endpoint on loopback, so the slices go straight into the store.
        store = server.app.core.resources.by_group("discovery.k8s.io", "endpointslices").store
        for port, is_ready, pod in (("idle", False, "site"), ("forged", True, "web"), ("web", True, "site")):
            target = {"namespace": "default", "name": pod}
            one = {
                "kind": "EndpointSlice",
                "apiVersion": "discovery.k8s.io/v1",
                "metadata": {"name": port, "namespace": "default", "labels": {"kubernetes.io/service-name": "site"}},
                "addressType": "IPv4",
                "ports": [{"name": port, "port": other.server_port}],
                "endpoints": [{"addresses": ["127.0.0.1"], "conditions": {"ready": is_ready}, "targetRef": target}],
            }
            await store.create("default", port, one)
        await store.consistent()
        yield other


@pytest.fixture
def proxies_to_loopback(monkeypatch):
    monkeypatch.setattr(node_proxy, "is_proxyable", lambda address: address == "127.0.0.1")


async def test_the_proxy_does_not_lead_to_the_servers_own_loopback(session, site):
    async with session.get(f"{PODS}/https:site:/proxy/") as response:
        assert (response.status, (await response.json())["message"]) == (400, "address not allowed")


async def test_the_proxy_passes_a_request_on_without_its_credentials(session, site, proxies_to_loopback):
    names = ("Authorization", "X-Remote-User", "Keep-Alive", "X-Own")
    site.paths["/echo"] = lambda asked: {"got": [asked.target, asked.body, *map(asked.headers.get, names)]}
    for path in (
        f"{PODS}/https:site:",
        f"{PODS}/https:site:{site.server_port}",
        f"{SERVICES}/https:site:web",
        f"{SERVICES}/https:site:2",
        f"/api/v1/nodes/https:n1:{site.server_port}",
    ):
        async with session.post(f"{path}/proxy/echo?a=b", json=[1], headers=dict.fromkeys(names[1:], "a")) as response:
            assert await response.json() == {"got": ["/echo?a=b", [1], None, None, None, "a"]}, path


async def test_the_proxy_of_a_node_leads_to_its_kubelet(server, session, kubelet, proxies_to_loopback):
    async with session.get(f"/api/v1/nodes/n1:{kubelet}/proxy/containerLogs") as response:
        assert await response.text() == "one\n/containerLogs\n"
    _, reader, writer = await _upgrade(server, "/api/v1/nodes/n1/proxy/run", "SPDY/3.1")
    assert await reader.readline() == b"/run\n"
    writer.close()


async def test_links_and_redirects_stay_below_the_proxy(session, site, proxies_to_loopback):
    prefix = f"{PODS}/https:site:/proxy"
    site.paths["/page"] = lambda _: Raw(200, b'<a href="/b">', {"Content-Type": "text/html"})
    site.paths["/text"] = lambda _: Raw(200, b'<a href="/b">')
    site.paths["/old"] = lambda _: Raw(302, headers={"Location": "/new"})
    for tail, wanted in {
        "?a=b": (301, f"{prefix}/?a=b", ""),
        "/old": (302, f"{prefix}/new", ""),
        "/page": (200, None, f'<a href="{prefix}/b">'),
        "/text": (200, None, '<a href="/b">'),
    }.items():
        async with session.get(prefix + tail, allow_redirects=False) as response:
            assert (response.status, response.headers.get("Location"), await response.text()) == wanted


async def test_the_proxy_says_why_it_has_no_target(session, site, proxies_to_loopback):
    for path, code, message in (
        (f"{PODS}/web", 400, "address not allowed"),
        (f"{PODS}/ftp:web:1", 400, "invalid pod request"),
        (f"{PODS}/site:0", 400, "invalid port"),
        (f"{PODS}/site:65536", 400, "invalid port"),
        (f"{PODS}/site:web", 400, "invalid port"),
        (f"{PODS}/site:{site.deaf.getsockname()[1]}", 503, "connect: connection refused"),
        (f"{SERVICES}/site:3", 503, "no service port"),
        (f"{SERVICES}/site:idle", 503, 'no endpoints available for service "site"'),
        (f"{SERVICES}/site:forged", 503, "no endpoints available"),
        (f"{SERVICES}/site", 503, "no endpoints available"),
        ("/api/v1/nodes/none", 404, 'nodes "none" not found'),
    ):
        async with session.get(f"{path}/proxy/") as response:
            assert response.status == code, path
            assert message in (await response.json())["message"]
