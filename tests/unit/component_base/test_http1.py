"""What a probe or a proxy makes of the answers that programs really give."""

import pytest

from harness.kube_api.canned_http import asking
from kubette.component_base.http import http1


@pytest.mark.parametrize(
    "answer",
    [
        b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nokmore",
        b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n1\r\no\r\n1\r\nk\r\n0\r\n\r\n",
        b"HTTP/1.1 103 Early Hints\r\n\r\nHTTP/1.0 200\r\n\r\nok",
        b"HTTP/1.1 200 OK\n\nok",  # echo | nc -l
        b"HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\nok",
    ],
)
async def test_a_body_is_read_however_its_end_is_told(answer):
    backend = asking(answer)
    assert ((await backend.get("/", "pod")).status, await backend.read_beginning(100)) == (200, b"ok")


@pytest.mark.parametrize(
    ("answer", "said"),
    [(b"", "^EOF$"), (b"-ERR unknown command\r\n\r\n", 'malformed HTTP response "-ERR unknown command"')],
)
async def test_what_is_no_answer_is_named_as_go_names_it(answer, said):
    with pytest.raises(http1.ProtocolError, match=said):
        await asking(answer).get("/", "pod")


async def test_bytes_right_behind_a_change_of_protocol_are_kept():
    answer = b"HTTP/1.1 101 Switching Protocols\r\nUpgrade: SPDY/3.1\r\n\r\n\x80\x03"
    backend = asking(answer)
    backend.begin("POST", "/exec", [("Host", "node"), ("Connection", "Upgrade"), ("Upgrade", "SPDY/3.1")])
    assert (await backend.answer()).received == answer


async def test_a_header_cannot_bring_a_line_of_its_own():
    with pytest.raises(http1.ProtocolError, match="invalid request"):
        asking(b"").begin("GET", "/", [("Host", "pod\r\nX-Remote-User: admin")])
