"""An attachment to a unit, against a stand-in for init that sends output as fast as it is taken."""

import asyncio
import base64
import contextlib
import gc
import json
import socket

import pytest

from kubette.component_base.node import init_client
from kubette.stdx import tasks

CHUNK = bytes(64 << 10)
CHUNKS = 512


def line(message):
    return json.dumps(message).encode() + b"\n"


@pytest.mark.slow
async def test_unread_output_stays_with_init_and_output_that_breaks_off_is_an_error(tmp_path):
    output = line({"event": "Output", "params": {"stream": "stdout", "data": base64.b64encode(CHUNK).decode()}})
    sent_all = asyncio.Event()

    async def init(reader, writer):
        with contextlib.closing(writer):
            while text := await reader.readline():
                call = json.loads(text)
                writer.write(line({"id": call["id"]}))
                if call["method"] == "AttachUnit":
                    for _ in range(CHUNKS):
                        writer.write(output)
                        await writer.drain()
                    sent_all.set()
                    return

    path = str(tmp_path / "init")
    async with await asyncio.start_unix_server(init, path), init_client.attach("unit", path) as attachment:
        with pytest.raises(TimeoutError):
            await asyncio.wait_for(sent_all.wait(), 1.5)
        await attachment.write(b"input still flows")
        chunks = attachment.output()
        for _ in range(CHUNKS):
            assert await anext(chunks) == ("stdout", CHUNK)
        with pytest.raises(init_client.InitUnavailable):
            await anext(chunks)


async def test_a_call_on_a_connection_that_is_closing_fails_without_a_warning():
    reports = []
    asyncio.get_running_loop().set_exception_handler(lambda _, context: reports.append(context["message"]))
    ours, theirs = socket.socketpair()
    reader, writer = await asyncio.open_unix_connection(sock=ours)
    async with tasks.Scope() as scope:
        connection = init_client.Connection(reader, writer, scope)
        theirs.close()
        reader.feed_eof()
        with pytest.raises(init_client.InitUnavailable):
            await connection.call("ListUnits")
    del connection, reader, writer
    gc.collect()
    assert reports == []
