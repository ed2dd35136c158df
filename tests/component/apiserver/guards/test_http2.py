"""The API server's HTTP/2, judged by the library h2 and by curl. Upstream's server must agree."""

import json
import subprocess

import psutil
import pytest

from harness.kube_api import apiserver
from harness.kube_api.guarded import CORE, MERGE
from harness.kube_api.h2_client import Client

pytestmark = pytest.mark.slow

MAPS = f"{CORE}/configmaps"
REVIEW = "/apis/authentication.k8s.io/v1/selfsubjectreviews"
MALFORMED = "reset 1"


@pytest.fixture
def client(api):
    with Client(api.server.url) as connected:
        yield connected


def config_map(name, text=""):
    return {"metadata": {"name": name}, "data": {"text": text}}


def test_the_limits_are_announced_and_pings_have_none(client):
    for _ in range(10):
        client.ping()
    told = client.h2.remote_settings
    assert (told.max_concurrent_streams, told.initial_window_size, told.max_header_list_size) == (100, 262144, 1048896)
    assert client.get("/version").outcome == 200


def test_watches_and_writes_share_a_connection(client):
    cancelled, *watches = [client.watch(MAPS, "fieldSelector=metadata.name=shared") for _ in range(20)]
    client.h2.reset_stream(cancelled.id)
    assert client.finish(client.post(MAPS, config_map("shared", "é"))).outcome == 201
    client.until(lambda: all(watch.events for watch in watches))
    assert {watch.events[0]["object"]["data"]["text"] for watch in watches} == {"é"}


def test_a_bad_header_ends_only_its_own_request(client):
    expected = {
        ("x", "a\r\nimpersonate-user: b"): MALFORMED,
        ("x", "a\0"): MALFORMED,
        ("x y", "a"): MALFORMED,
        ("x:y", "a"): MALFORMED,
        ("X", "a"): MALFORMED,
        (":path", "/healthz"): MALFORMED,
        (":status", "200"): MALFORMED,
        (":protocol", "websocket"): MALFORMED,
        ("connection", "upgrade"): 400,
        ("upgrade", "websocket"): 400,
        ("transfer-encoding", "chunked"): 400,
        ("te", "gzip"): 400,
        ("te", "trailers"): 200,
        ("expect", "much"): 200,
        ("x", b"\xff\tb"): 200,
        ("x", "a" * 200_000): 200,
        ("x", "a" * (1 << 20) + "a" * 100): 431,
    }
    # The library's Huffman encoder is too slow for long values.
    encode = client.h2.encoder.encode
    client.h2.encoder.encode = lambda headers: encode(headers, huffman=False)
    assert [client.get("/version", [header]).outcome for header in expected] == list(expected.values())


def test_a_bad_target_ends_only_its_own_request(client):
    for path in ("", "version", "/version\r\n", "/a\tb", "/%zz"):
        assert client.get(path).outcome == MALFORMED, path
    for path in ("/version HTTP/1.1", "/version#a", b"/\xff"):
        assert client.get(path).outcome == 404, path
    assert client.finish(client.begin("GET", "/version", scheme="ftp")).outcome == MALFORMED
    assert client.finish(client.begin("GET", "/version", authority="user@host")).outcome == MALFORMED


def test_a_body_with_a_wrong_length_is_not_stored(client):
    for length in ("3", "3000"):
        assert client.finish(client.post(MAPS, config_map("cut"), [("content-length", length)])).outcome != 201
    assert client.get(f"{MAPS}/cut").outcome == 404


def test_a_body_is_invited_and_may_exceed_the_window_but_not_the_limit(client):
    response = client.begin("POST", MAPS, [("expect", "100-continue")], end=False)
    client.until(lambda: response.is_invited)
    client.send(response, json.dumps(config_map("large", "x" * 900_000)).encode())
    assert len(json.loads(client.finish(response).body)["data"]["text"]) == 900_000
    assert client.finish(client.post(MAPS, config_map("larger", "x" * 4_000_000))).outcome == 413


def test_many_headers_keep_their_meaning(client):
    groups = [f"group-{number}" for number in range(2000)]
    headers = [("impersonate-user", "ann"), ("impersonate-extra-example.com%2fteam", "a")]
    headers += [("impersonate-group", group) for group in groups]
    user = json.loads(client.finish(client.post(REVIEW, {}, headers)).body)["status"]["userInfo"]
    assert user == {
        "username": "ann",
        "groups": [*groups, "system:authenticated"],
        "extra": {"example.com/team": ["a"]},
    }


def test_a_certificate_authenticates_every_stream(api):
    issued = api.clients.issue("ann")
    context = apiserver.unverified_tls()
    context.load_cert_chain(issued.cert, issued.key)
    with Client(api.server.url, "", context) as client:
        for response in [client.post(REVIEW, {}) for _ in range(2)]:
            assert json.loads(client.finish(response).body)["status"]["userInfo"]["username"] == "ann"


@pytest.mark.parametrize(("token", "code"), [("", 200), ("wrong", 401)])
def test_a_stranger_gets_one_request_on_a_connection(api, token, code):
    with Client(api.server.url, token) as client:
        assert client.get("/livez").outcome == code
        client.until(lambda: client.goaway_code == 0)
        client.until(lambda: client.is_closed)


def test_stalled_watches_neither_hold_up_a_neighbour_nor_queue_their_events(api, client):
    api.create(MAPS, config_map("busy"))
    neighbour, *stalled = [client.watch(MAPS, "fieldSelector=metadata.name=busy") for _ in range(60)]
    for watch in stalled:
        watch.is_read = False
    server = psutil.Process(api.server.process.pid)
    before = server.memory_info().rss
    for number in range(40):
        api("PATCH", f"{MAPS}/busy", {"data": {"text": f"{number:100000}"}}, content_type=MERGE)
        client.until(lambda count=number + 2: neighbour.body.count(b"\n") == count)
    assert server.memory_info().rss - before < 120_000_000  # The stalled watches are owed twice as much.


@pytest.mark.needs("curl")
def test_curl_uses_it_for_get_and_head(api):
    command = ["curl", "-sSk", "--noproxy", "*", "-o", "/dev/null", "-w", "%{http_version} %{http_code}"]
    for flags in ([], ["--head", "--oauth2-bearer", apiserver.TOKEN]):
        assert subprocess.check_output([*command, *flags, f"{api.server.url}/livez"], text=True) == "2 200"


@pytest.mark.needs("curl")
@pytest.mark.parametrize(
    ("token", "path", "code"),
    [("wrong", MAPS, 401), (apiserver.TOKEN, "/api/v1/nothing", 404), (apiserver.TOKEN, MAPS, 413)],
)
def test_curl_gets_a_refusal_that_comes_before_the_end_of_its_body(api, token, path, code, tmp_path):
    body = tmp_path / "body"
    body.write_bytes(b" " * 4_000_000)
    command = ["curl", "-sk", "--noproxy", "*", "-o", "/dev/null", "-w", "%{http_code}", "--oauth2-bearer", token]
    command += ["--json", f"@{body}", api.server.url + path]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    assert done.stdout == str(code)
    assert done.returncode == 0 or api.is_real  # With upstream's server, curl may miss the response's body.
