"""Requests that come over HTTP/2, and go on to a pod over HTTP/1.1. Upstream's server must agree.

The test itself plays the pod, so it sees the bytes that a real one would get.
"""

import contextlib
import http.client
import select
import socket
import subprocess

import pytest

from harness.kube_api import guarded
from harness.kube_api.guarded import CORE, MERGE
from harness.kube_api.h2_client import Client
from harness.session import isolation

pytestmark = [pytest.mark.slow, pytest.mark.needs("ip")]

POD_IP = "192.0.2.20"
PROXY = f"{CORE}/pods/web:8080/proxy"
CHUNKED = b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n"
# This is far more than all the buffers on the way can hold.
FLOOD_BYTES = 64 << 20


@pytest.fixture(scope="module", params=guarded.SERVERS)
def api(request, tmp_path_factory):
    with isolation.sealed(), guarded.running(tmp_path_factory.mktemp("proxy"), request.param) as server:
        subprocess.run(["ip", "address", "add", f"{POD_IP}/32", "dev", "lo"], check=True)
        spec = {"containers": [{"name": "web", "image": "nginx"}]}
        server.create(f"{CORE}/pods", {"metadata": {"name": "web"}, "spec": spec})
        server("PATCH", f"{CORE}/pods/web/status", {"status": {"podIP": POD_IP}}, content_type=MERGE)
        yield server


@pytest.fixture
def client(api):
    with Client(api.server.url) as connected:
        yield connected
        assert connected.get("/version").outcome == 200
    api.assert_unharmed()


class Visit:
    """A connection that the pod has accepted, with the head of its request."""

    def __init__(self, connection, reader):
        self.socket = connection
        self.reader = reader
        self.line = reader.readline()
        self.headers = http.client.parse_headers(reader)

    def read_chunks(self):
        body = b""
        while size := int(self.reader.readline(), 16):
            body += self.reader.read(size + 2)[:size]
        return body

    def hang_up(self):
        self.socket.shutdown(socket.SHUT_RDWR)


@pytest.fixture
def accept(api):
    with socket.create_server((POD_IP, 8080)) as listener, contextlib.ExitStack() as stack:
        listener.settimeout(guarded.TIMEOUT_S)

        def accept():
            connection = stack.enter_context(listener.accept()[0])
            connection.settimeout(guarded.TIMEOUT_S)
            return Visit(connection, stack.enter_context(connection.makefile("rb")))

        yield accept


def test_a_body_without_a_length_cannot_pass_for_a_second_request(client, accept):
    body = b"0\r\n\r\nGET /second HTTP/1.1\r\nHost: web\r\n\r\n"
    response = client.begin("POST", f"{PROXY}/first", [("cookie", "a=1"), ("cookie", "b=2")], end=False)
    client.send(response, body)
    visit = accept()
    assert visit.line == b"POST /first HTTP/1.1\r\n"
    assert visit.read_chunks() == body
    assert visit.headers.get_all("Cookie") == ["a=1; b=2"]
    assert "Authorization" not in visit.headers
    visit.socket.sendall(b"HTTP/1.1 204 No Content\r\nConnection: close\r\nKeep-Alive: timeout=5\r\n\r\n")
    assert client.finish(response).outcome == 204


def test_a_response_that_breaks_off_does_not_look_whole(client, accept):
    response = client.begin("GET", f"{PROXY}/")
    visit = accept()
    visit.socket.sendall(CHUNKED + b"4\r\nhalf\r\n")
    client.until(lambda: response.body == b"half")
    visit.hang_up()
    assert client.finish(response).outcome == "reset 2"


def test_a_cancelled_request_hangs_up_on_the_pod(client, accept):
    response = client.begin("GET", f"{PROXY}/")
    visit = accept()
    visit.socket.sendall(CHUNKED + b"4\r\nsome\r\n")
    client.until(lambda: response.body)
    client.h2.reset_stream(response.id)
    client.flush()
    assert visit.reader.read() == b""


def test_a_client_that_does_not_read_holds_back_the_pod(client, accept):
    response = client.begin("GET", f"{PROXY}/")
    response.is_read = False
    visit = accept()
    visit.socket.sendall(b"HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n" % FLOOD_BYTES)
    sent_bytes = 0
    while select.select([], [visit.socket], [], 0.5)[1]:
        sent_bytes += visit.socket.send(bytes(1 << 16))
        assert sent_bytes < FLOOD_BYTES


def test_a_pod_that_does_not_read_holds_back_the_client(client, accept):
    response = client.begin("POST", f"{PROXY}/", end=False)
    client.send(response, b"first", end=False)
    accept()
    sent_bytes = 0
    while room := client.room(response):
        client.send(response, bytes(room), end=False)
        sent_bytes += room
        assert sent_bytes < FLOOD_BYTES
        if not client.room(response):
            client.get("/version")  # The server has had time to open the window when it has responded to this.
