"""Probes over HTTP/2, against the servers of the libraries grpc and h2."""

import asyncio
import contextlib

import grpc
import h2.config
import h2.connection
import h2.events
import h2.exceptions
import pytest
from google.protobuf import wrappers_pb2

from harness.processes.ports import free_port
from kubette.component_base import version
from kubette.component_base.crypto import self_signed
from kubette.kubelet.probes import handlers, http_probe


@contextlib.asynccontextmanager
async def _health_service():
    """Yield the plain and the TLS port of grpc's own server. A service's name is its state, or the code of an error."""

    async def check(request, context):
        service = wrappers_pb2.StringValue.FromString(request).value
        if service == "silent":
            await asyncio.Event().wait()
        if not service.isdigit():
            await context.abort(grpc.StatusCode[service], "why not")
        return wrappers_pb2.Int32Value(value=int(service)).SerializeToString()

    methods = {"Check": grpc.unary_unary_rpc_method_handler(check)}
    server = grpc.aio.server(handlers=[grpc.method_handlers_generic_handler("grpc.health.v1.Health", methods)])
    certificate, key = self_signed.make(["elsewhere"])
    plain = server.add_insecure_port("127.0.0.1:0")
    secure = server.add_secure_port("127.0.0.1:0", grpc.ssl_server_credentials([(key, certificate)]))
    await server.start()
    try:
        yield plain, secure
    finally:
        await server.stop(None)


async def test_a_grpc_probe_succeeds_only_for_a_serving_service():
    async with _health_service() as (plain, secure):
        for service, message in {
            "1": "",
            "2": 'service unhealthy (responded with "NOT_SERVING")',
            "NOT_FOUND": "error: health rpc probe failed: rpc error: code = NotFound desc = why not",
            "UNIMPLEMENTED": (
                "error: this server does not implement the grpc health protocol (grpc.health.v1.Health): why not"
            ),
        }.items():
            for action in ({"port": plain}, {"port": secure, "mode": "TLS"}):
                outcome = await handlers.grpc_health({**action, "service": service}, "127.0.0.1", 30)
                assert outcome == handlers.Outcome("Failure" if message else "Success", message)
        outcome = await handlers.grpc_health({"port": plain, "service": "silent"}, "127.0.0.1", 0.05)
        assert outcome.message == "timeout: health rpc did not complete within 50ms"


@pytest.mark.parametrize(("release", "words"), [("v1.37.4", "within 1s"), ("v1.38.0", "connect: connection refused")])
async def test_a_refused_grpc_probe_names_its_cause_from_1_38_on(monkeypatch, release, words):
    monkeypatch.setenv(version.VARIABLE, release)
    assert words in (await handlers.grpc_health({"port": free_port()}, "127.0.0.1", 1)).message


async def test_an_http_probe_speaks_http2_on_request():
    async def respond(reader, writer):
        connection = h2.connection.H2Connection(h2.config.H2Configuration(client_side=False, header_encoding="utf-8"))
        connection.initiate_connection()
        with contextlib.closing(writer), contextlib.suppress(ConnectionError, h2.exceptions.ProtocolError):
            while data := await reader.read(65536):
                for event in connection.receive_data(data):
                    if isinstance(event, h2.events.RequestReceived):
                        status = dict(event.headers)[":path"].lstrip("/")
                        connection.send_headers(1, [(":status", status), ("location", "/200")])
                        connection.send_data(1, b"fine", end_stream=True)
                writer.write(connection.data_to_send())

    async def probe(**action):
        request = http_probe.request_of({"port": server.sockets[0].getsockname()[1], **action}, {}, "127.0.0.1")
        return await handlers.http(request, 30, http_probe.unverified(), None)

    async with await asyncio.start_server(respond, "127.0.0.1", 0) as server:
        assert await probe(path="/302", protocol="HTTP2") == handlers.SUCCESS
        assert (await probe(path="/503", protocol="HTTP2")).message == "HTTP probe failed with statuscode: 503"
        assert (await probe(path="/200")).result == "Failure"
