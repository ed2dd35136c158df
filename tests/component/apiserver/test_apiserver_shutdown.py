"""What clients see when an API server gets SIGTERM. Upstream's server must agree."""

import contextlib
import http.client
import itertools
import json
import socket
import threading
from urllib.parse import urlsplit

import pytest

from harness.kube_api import apiserver, extension_server, guarded
from harness.kube_api.h2_client import Client
from harness.processes.eventually import eventually
from harness.session import isolation

pytestmark = pytest.mark.slow

MAPS = f"{guarded.CORE}/configmaps"
WEBHOOKS = "/apis/admissionregistration.k8s.io/v1/validatingwebhookconfigurations"
ADMIN = {"Authorization": f"Bearer {apiserver.TOKEN}"}


@pytest.fixture(params=guarded.SERVERS)
def start(request, tmp_path):
    """Return a function that starts one more API server on the same etcd."""
    program = apiserver.real() if request.param == "real" else apiserver.ours_of_its_release()
    numbers = itertools.count()
    with isolation.sealed(), apiserver.running_etcd(tmp_path, apiserver.OURS) as etcd, contextlib.ExitStack() as stack:

        def start(*flags):
            server = stack.enter_context(apiserver.running(tmp_path / str(next(numbers)), flags, etcd, program=program))
            stack.callback(server.process.kill)
            return server

        yield start
    assert not [log for log in tmp_path.glob("*/*.log") if "Traceback" in log.read_text()]


class SlowWebhook:
    """Holds up the creation of each ConfigMap whose name begins with `slow`."""

    def __init__(self, extensions):
        self._extensions = extensions
        self.held = threading.Semaphore(0)
        self.released = threading.Event()

    def _admit(self, asked):
        if asked.body["request"]["name"].startswith("slow"):
            self.held.release()
            self.released.wait()
        return extension_server.answering()(asked)

    def register(self, client):
        webhook = self._extensions.webhook("slow", self._admit, timeoutSeconds=30)
        create(client, WEBHOOKS, {**named("slow"), "webhooks": [webhook]})
        eventually(lambda: create(client, f"{MAPS}?dryRun=All", named("probe")) and self._extensions.asked)


@pytest.fixture
def webhook(start, tmp_path):
    with extension_server.running(tmp_path) as extensions:
        slow = SlowWebhook(extensions)
        yield slow
        slow.released.set()


def named(name):
    return {"metadata": {"name": name}}


def create(client, path, body):
    response = client.finish(client.post(path, body))
    assert response.outcome == 201, response.body
    return json.loads(response.body)


def http1(server):
    address = urlsplit(server.url).netloc
    return contextlib.closing(http.client.HTTPSConnection(address, context=apiserver.unverified_tls(), timeout=60))


def get(server, path):
    with http1(server) as connection:
        connection.request("GET", path, headers=ADMIN)
        response = connection.getresponse()
        return response.status, response.headers, response.read()


def is_listening(server):
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", urlsplit(server.url).port)) == 0


def test_begun_requests_finish_and_a_watch_sees_them(start, webhook):
    server = start()
    with Client(server.url) as client, http1(server) as old, http1(server) as uploading, http1(server) as idle:
        webhook.register(client)
        watch = client.watch(MAPS)
        idle.request("GET", "/version")
        idle.getresponse().read()
        body = json.dumps(named("uploaded")).encode()
        uploading.request("POST", MAPS, body[:5], {**ADMIN, "Content-Length": len(body)})
        write = client.post(MAPS, named("slow-2"))
        old.request("POST", MAPS, json.dumps(named("slow-1")), ADMIN)
        for _ in range(2):
            assert webhook.held.acquire(timeout=60)

        server.process.terminate()
        client.until(lambda: client.goaway_code == 0)
        assert not is_listening(server)
        assert idle.sock.recv(1) == b""
        uploading.send(body[5:])
        assert uploading.getresponse().status == 201
        client.until(lambda: b"uploaded" in watch.body)
        client.h2.reset_stream(watch.id)

        webhook.released.set()
        response = old.getresponse()
        assert (response.status, response.headers["Connection"]) == (201, "close")
        assert client.finish(write).outcome == 201
        client.until(lambda: client.is_closed)
        assert server.process.wait(30) == 0


def test_long_responses_reach_slow_readers_whole(start):
    server = start()
    with Client(server.url) as client, http1(server) as old:
        for number in range(12):
            create(client, MAPS, {**named(f"large-{number}"), "data": {"text": "x" * 1_000_000}})
        old.request("GET", MAPS, headers=ADMIN)
        unread = old.getresponse()
        listing = client.begin("GET", MAPS)
        client.until(lambda: listing.headers)
        server.process.terminate()
        eventually(lambda: not is_listening(server))
        assert len(json.loads(client.finish(listing).body)["items"]) == 12
        client.until(lambda: client.is_closed)
        assert len(json.load(unread)["items"]) == 12
        assert server.process.wait(30) == 0


def test_during_the_delay_it_serves_but_is_not_ready_and_not_an_endpoint(start):
    start("--advertise-address=192.0.2.11")
    server = start("--shutdown-delay-duration=5m")
    with Client(server.url) as client:
        eventually(lambda: b"192.0.2.10" in client.get(f"{guarded.CORE}/endpoints").body)
        server.process.terminate()
        eventually(lambda: b"192.0.2.10" not in client.get(f"{guarded.CORE}/endpoints").body)
        assert [get(server, path)[0] for path in ("/readyz", "/livez", MAPS)] == [500, 200, 200]
        create(client, MAPS, named("late"))
        assert client.goaway_code is None


def test_a_second_signal_ends_it_at_once_with_a_failure(start):
    server = start("--shutdown-delay-duration=5m")
    server.process.terminate()
    eventually(lambda: get(server, "/readyz")[0] == 500)
    server.process.terminate()
    assert server.process.wait(30) == 1


def test_its_flags_turn_new_requests_away_and_end_watches_early(start, webhook):
    server = start("--shutdown-send-retry-after", "--shutdown-watch-termination-grace-period=30s")
    with Client(server.url) as client:
        webhook.register(client)
        watches = [client.watch(MAPS) for _ in range(5)]
        write = client.post(MAPS, named("slow"))
        assert webhook.held.acquire(timeout=60)
        server.process.terminate()
        assert [client.finish(watch).outcome for watch in watches] == [200] * 5
        code, headers, text = get(server, MAPS)
        assert (code, headers["Retry-After"], headers["Connection"]) == (429, "5", "close")
        assert text == b"The apiserver is shutting down, please try again later.\n"
        assert get(server, "/livez")[0] == 200
        assert client.goaway_code is None
        assert client.get(MAPS).outcome == 429
        client.until(lambda: client.goaway_code == 0)
        webhook.released.set()
        assert client.finish(write).outcome == 201
    assert server.process.wait(30) == 0


def test_a_watch_resumes_on_a_server_that_has_never_served_its_resource(start):
    path = "/apis/policy/v1/namespaces/default/poddisruptionbudgets"
    with Client(start().url) as first, Client(start().url) as second:
        seen = create(first, path, named("seen"))["metadata"]["resourceVersion"]
        create(first, path, named("missed"))
        watch = second.watch(path, f"resourceVersion={seen}")
        second.until(lambda: watch.events)
        assert watch.events[0]["object"]["metadata"].get("name") == "missed"


@pytest.mark.parametrize("start", ["ours"], indirect=True)
def test_an_idle_watch_ends_with_a_current_bookmark_and_does_not_delay_the_exit(start):
    server = start()
    with Client(server.url) as client:
        watch = client.watch(MAPS, "allowWatchBookmarks=true")
        newest = create(client, f"{guarded.CORE}/secrets", named("other"))["metadata"]["resourceVersion"]
        client.get(f"{guarded.CORE}/secrets")  # The list returns when the caches have seen the write.
        server.process.terminate()
        event = client.finish(watch).events[-1]
        assert (watch.outcome, event["type"]) == (200, "BOOKMARK")
        assert int(event["object"]["metadata"]["resourceVersion"]) >= int(newest)
    assert server.process.wait(30) == 0


def test_the_flags_for_http2_take_effect(start):
    with Client(start("--goaway-chance=0.02", "--http2-max-streams-per-connection=7").url) as client:
        for _ in range(2000):
            assert client.get("/version").outcome == 200
            if client.goaway_code is None:
                client.ping()
            if client.goaway_code is not None:
                break
        assert (client.goaway_code, client.h2.remote_settings.max_concurrent_streams) == (0, 7)
    context = apiserver.unverified_tls()
    context.set_alpn_protocols(["h2", "http/1.1"])
    port = urlsplit(start("--disable-http2-serving").url).port
    with context.wrap_socket(socket.create_connection(("127.0.0.1", port))) as connection:
        assert connection.selected_alpn_protocol() == "http/1.1"
