"""The blocking HTTP client, against a server that also plays a proxy."""

import http.server
import threading
from urllib.parse import urlsplit

import pytest

from kubette.component_base.http import http_client
from kubette.component_base.http.proxy_rules import proxy_of


class Echo(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        target = {"/old": "/new", "/circle": "/circle"}.get(self.path)
        self.send_response(307 if target else 200)
        self.send_header("Location", target)
        self.end_headers()
        if not target:
            self.wfile.write(self.path.encode())


@pytest.fixture
def server():
    with http.server.HTTPServer(("127.0.0.1", 0), Echo) as running:
        threading.Thread(target=running.serve_forever, args=(0.01,)).start()
        yield f"http://127.0.0.1:{running.server_port}"
        running.shutdown()


def get(url):
    with http_client.follow(url, lambda at: http_client.send(at, 60, may_use_proxy=True)) as response:
        return response.read().decode()


def test_redirects_are_followed_but_not_for_ever(server):
    assert get(f"{server}/old") == "/new"
    with pytest.raises(OSError, match="redirects more than 10 times"):
        get(f"{server}/circle")


def test_the_proxy_gets_every_request_but_those_for_loopback(server, monkeypatch):
    monkeypatch.setenv("HTTP_PROXY", server)
    monkeypatch.setenv("NO_PROXY", "")
    monkeypatch.setenv("no_proxy", "")
    assert get("http://web.invalid/a?b") == "http://web.invalid/a?b"
    assert get(f"{server}/a?b") == "/a?b"


def test_a_response_whose_constructor_was_interrupted_can_be_finalized() -> None:
    response = http_client.Response.__new__(http_client.Response)
    response.close()
    assert response.closed


@pytest.mark.parametrize(
    ("no_proxy", "direct", "proxied"),
    [
        (".svc, 10.0.0.0/8", "a.b.svc 10.1.2.3 [::1]", "svc 11.0.0.1"),
        ("*.a.test,B.test:8443", "x.a.test b.test:8443 x.b.test:8443", "a.test b.test xb.test:8443"),
        ("0.1,fd00::1", "[fd00:0::1]", "10.0.0.1"),
        ("x,*", "anything", ""),
    ],
)
def test_no_proxy_is_read_as_in_go(no_proxy, direct, proxied):
    environment = {"https_proxy": "proxy:3128", "NO_PROXY": no_proxy, "no_proxy": "*"}
    hosts = f"{direct} {proxied}".split()
    assert [host for host in hosts if proxy_of(urlsplit(f"https://{host}"), environment)] == proxied.split()
