"""The messages and the sockets that all of kubette's own servers share."""

import select
import socket
import stat
from concurrent.futures import ThreadPoolExecutor

import pytest

from kubette.stdx import json_lines, unix_sockets


@pytest.fixture
def ends():
    client, server = socket.socketpair()
    with client, server:
        client.settimeout(10)
        server.settimeout(10)
        yield client, server


def test_a_message_larger_than_the_socket_arrives_whole_and_leaves_the_next_one(ends):
    client, server = ends
    large = {"text": "ä\n" * 300_000}
    with ThreadPoolExecutor() as pool:
        pool.submit(client.sendall, json_lines.encode(large) + json_lines.encode({"next": 1}))
        assert json_lines.receive(server) == large
    assert select.select([server], [], [], 0)[0]
    assert json_lines.receive(server) == {"next": 1}


def test_half_a_message_counts_as_a_closed_connection(ends):
    client, server = ends
    client.sendall(b'{"result": ')
    client.close()
    with pytest.raises(ConnectionError):
        json_lines.receive(server)


@pytest.mark.parametrize(
    ("line", "cause"),
    [(b"{", "Expecting"), (b"[]", "not a JSON object"), (b" " * 200, "longer than 100 bytes")],
    ids=["broken", "list", "long"],
)
def test_a_bad_request_gets_an_error_that_names_the_cause(ends, line, cause):
    client, server = ends
    client.sendall(line + b"\n")
    json_lines.serve_call(server, 100, {}, repr, {})
    assert cause in json_lines.receive(client)["error"]


def test_deep_nesting_is_an_ordinary_bad_message():
    with pytest.raises(ValueError, match="nested too deeply"):
        json_lines.decode(b"[" * 1_000_000)


def test_a_call_is_undone_only_if_its_client_has_gone(ends):
    client, server = ends
    running = set()

    def start(name):
        running.add(name)
        return name

    def serve():
        json_lines.serve_call(server, 100, {"Start": start}, repr, {"Start": running.remove})

    json_lines.send(client, {"method": "Start", "params": {"name": "wanted"}})
    serve()
    assert json_lines.receive(client) == {"result": "wanted"}
    json_lines.send(client, {"method": "Start", "params": {"name": "orphan"}})
    client.close()
    serve()
    assert running == {"wanted"}


def test_a_private_socket_at_a_long_path_replaces_that_of_a_dead_server(tmp_path):
    path = tmp_path / ("long" * 50) / "control.sock"
    path.parent.mkdir()
    unix_sockets.listen(path).close()
    with pytest.raises(ConnectionRefusedError):
        unix_sockets.connect(path)
    with unix_sockets.listen(path), unix_sockets.connect(path):
        assert stat.S_IMODE(path.stat().st_mode) == 0o600
