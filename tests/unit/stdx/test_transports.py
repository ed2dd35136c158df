"""The ends of real connections on uvloop, which is the event loop of the cluster's programs."""

import asyncio
import select
import socket
import ssl
from pathlib import Path

import pytest

from harness.faults import stream_ends
from harness.tls.pki import Authority
from kubette.component_base.run import run_loop
from kubette.stdx import transports


def connected_pair() -> tuple[socket.socket, socket.socket]:
    with socket.create_server(("127.0.0.1", 0)) as listener:
        ours = socket.create_connection(listener.getsockname())
        return ours, listener.accept()[0]


def test_the_peer_sees_a_reset_as_an_error() -> None:
    ours, theirs = connected_pair()

    async def story() -> None:
        _, writer = await asyncio.open_connection(sock=ours)
        transports.reset(writer.transport)
        await writer.wait_closed()

    run_loop(story())
    with theirs, pytest.raises(ConnectionResetError):
        theirs.recv(1)


def test_a_reset_behind_the_last_data_is_no_orderly_end() -> None:
    ours, theirs = connected_pair()
    theirs.sendall(b"half of it")
    stream_ends.reset(theirs)
    hang_up = select.poll()
    hang_up.register(ours, select.POLLHUP)
    assert hang_up.poll(60_000)

    async def story() -> None:
        reader, writer = await asyncio.open_connection(sock=ours)
        try:
            await reader.read()
            transports.check_end(writer.transport)
        finally:
            writer.close()

    with pytest.raises(ConnectionResetError):
        run_loop(story())


def test_a_write_to_a_closed_connection_is_a_connection_error() -> None:
    ours, theirs = connected_pair()

    async def story() -> None:
        _, writer = await asyncio.open_connection(sock=ours)
        writer.close()
        await writer.wait_closed()
        transports.write_eof(writer)
        transports.write(writer, b"too late")

    with theirs, pytest.raises(ConnectionResetError):
        run_loop(story())


def test_a_paused_reader_gets_the_last_data_of_a_tls_connection(tmp_path: Path) -> None:
    authority = Authority(tmp_path, "test")
    issued = authority.issue("server", names=["server"])
    server_tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    server_tls.load_cert_chain(issued.cert, issued.key)
    ours, theirs = connected_pair()

    def serve() -> None:
        with server_tls.wrap_socket(theirs, server_side=True) as secured:
            secured.recv(1)
            secured.sendall(b"the last words")

    async def story() -> bytes:
        served = asyncio.get_running_loop().run_in_executor(None, serve)
        client_tls = authority.client_context()
        reader, writer = await asyncio.open_connection(sock=ours, ssl=client_tls, server_hostname="server")
        transports.keep_last_data(writer.transport)
        writer.transport.pause_reading()
        writer.write(b"?")
        await served
        await asyncio.sleep(0.05)  # The loop gets the chance to see the end.
        writer.transport.resume_reading()
        return await reader.read()

    assert run_loop(story()) == b"the last words"


@pytest.mark.parametrize(("error", "is_logged"), [(ConnectionResetError, False), (KeyError, True)])
def test_the_error_that_a_lost_stream_leaves_behind_is_not_logged(error, is_logged, caplog) -> None:
    async def story() -> None:
        protocol = asyncio.StreamReaderProtocol(asyncio.StreamReader())
        protocol.connection_lost(error())
        del protocol._closed  # The garbage collector may take this future first, if the stream is in a cycle.

    run_loop(story())
    assert ("never retrieved" in caplog.text) is is_logged
