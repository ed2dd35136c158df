"""One connection for many health checks, and a new one whenever that is in doubt."""

import asyncio
import contextlib

import pytest

from kubette.component_base.http import health_line
from kubette.component_base.http.health_line import HealthLine

OK = b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok"


class Server:
    def __init__(self):
        self.answer, self.writers, self.asked = OK, [], asyncio.Event()

    async def serve(self, reader, writer):
        self.writers.append(writer)
        with contextlib.suppress(EOFError, ConnectionError), contextlib.closing(writer):
            while await reader.readuntil(b"\r\n\r\n"):
                self.asked.set()
                writer.write(self.answer)

    async def ask(self, line, **headers):
        head, body = await line.get(self.address, None, "/readyz", {"Host": "here", **headers})
        return head.status, body


@pytest.fixture
async def server():
    made = Server()
    made.listener = await asyncio.start_server(made.serve, "127.0.0.1", 0)
    made.address = made.listener.sockets[0].getsockname()
    yield made
    made.listener.close()
    for writer in made.writers:
        writer.close()


@pytest.fixture
async def line():
    with contextlib.closing(HealthLine()) as made:
        yield made


@pytest.mark.parametrize(("headers", "connections"), [({}, 1), ({"Connection": "close"}, 3)])
async def test_it_is_kept_unless_the_request_says_otherwise(server, line, headers, connections):
    assert [await server.ask(line, **headers) for _ in range(3)] == [(200, b"ok")] * 3
    assert len(server.writers) == connections


async def test_a_server_that_has_hung_up_is_dialled_again_and_one_that_is_gone_refuses(server, line):
    await server.ask(line)
    server.writers[0].close()
    assert await server.ask(line) == (200, b"ok")
    server.listener.close()
    server.writers[1].close()
    with pytest.raises(ConnectionRefusedError):
        await server.ask(line)


async def test_what_is_left_of_one_answer_is_not_taken_for_the_next(server, line):
    size = health_line.BODY_BYTES_MAX * 20
    server.answer = b"HTTP/1.1 500 No\r\nContent-Length: %d\r\n\r\n" % size + b"x" * size
    assert await server.ask(line) == (500, b"x" * health_line.BODY_BYTES_MAX)
    server.answer = b""
    server.asked.clear()
    given_up = asyncio.create_task(server.ask(line))
    await server.asked.wait()
    given_up.cancel()
    await asyncio.wait([given_up])
    server.answer = OK
    assert await server.ask(line) == (200, b"ok")
    assert len(server.writers) == 3
