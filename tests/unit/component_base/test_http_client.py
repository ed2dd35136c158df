"""The blocking HTTP client, against a server that also plays a proxy."""

import http.server
import threading

import pytest

from kubette.component_base.http import http_client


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
    monkeypatch.setenv("http_proxy", server)
    monkeypatch.setenv("no_proxy", "")
    assert get("http://web.invalid/a?b") == "http://web.invalid/a?b"
    assert get(f"{server}/a?b") == "/a?b"


def test_a_response_whose_constructor_was_interrupted_can_be_finalized() -> None:
    response = http_client.Response.__new__(http_client.Response)
    response.close()
    assert response.closed
