"""TLS among members: how long a handshake may take, and whose certificate is let in."""

import asyncio
import contextlib
import socket
import ssl
import threading
import time
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest
from cryptography import x509

from harness.processes.ports import free_port
from harness.tls.handshakes import shake_hands, unverified_client
from harness.tls.pki import Authority, Issued
from kubette.etcd.options import config
from kubette.etcd.options.config import Tls
from kubette.etcd.peers import peer_http, peer_identity
from kubette.etcd.serving.listener import listen
from kubette.etcd.tls_contexts import ClientVerifier, client_context, server_context
from kubette.program_options.etcd import flag_table
from kubette.stdx.tasks import Scope

ADDRESS = "192.0.2.7"


@pytest.fixture
def authority(tmp_path: Path) -> Authority:
    return Authority(tmp_path, "ca")


async def test_a_handshake_may_take_longer_than_connecting(authority: Authority) -> None:
    issued = authority.issue("member", addresses=["127.0.0.1"])
    port = socket.create_server(("127.0.0.1", 0))

    def serve() -> None:
        connection, _ = port.accept()
        time.sleep(0.6)
        context = server_context(Tls(issued.cert, issued.key))
        assert context is not None
        with context.wrap_socket(connection, server_side=True) as secure:
            secure.sendall(secure.recv(4) * 1_000_000)

    thread = threading.Thread(target=serve)
    thread.start()
    reader, writer = await peer_http.dial(
        f"https://127.0.0.1:{port.getsockname()[1]}", authority.client_context(), timeout_s=0.5
    )
    writer.write(b"ping")
    assert await reader.readexactly(4_000_000) == b"ping" * 1_000_000
    writer.close()
    await asyncio.to_thread(thread.join)
    port.close()


def test_connecting_may_take_a_second_and_an_election() -> None:
    said = config.check(flag_table.flag_set().parse(["--election-timeout=5000"]))
    assert said.peer_dial_timeout_s == 6.0


@pytest.mark.parametrize(
    ("name", "found", "expected"),
    [
        ("*.example", "m1.example.", True),
        ("*.example", "m1.zone.example", True),
        ("*.example", "example", False),
        ("m1.example", "m1.example", True),
        ("m1.example", "m2.example", False),
    ],
)
def test_names_of_an_address_among_those_of_a_certificate(name: str, found: str, expected: bool) -> None:
    assert peer_identity.is_among([name], [found]) is expected


def connected(authority: Authority, issued: Issued) -> asyncio.BaseTransport:
    """The listening end of a connection whose caller showed this certificate, and its issuer's."""
    chain = Path(issued.cert).with_suffix(".chain")
    chain.write_bytes(Path(issued.cert).read_bytes() + Path(authority.cert).read_bytes())
    client, listener = unverified_client(), server_context(Tls(issued.cert, issued.key, authority.cert))
    client.load_cert_chain(chain, issued.key)
    assert listener is not None
    _, end = shake_hands(client, listener)
    known = {"ssl_object": end, "peername": (ADDRESS, 1)}
    return SimpleNamespace(get_extra_info=known.get)  # type: ignore[return-value]


@pytest.mark.parametrize(("known_as", "is_in"), [("m1.example", True), ("m1.elsewhere", False)])
async def test_a_member_may_be_known_by_the_name_of_its_address(
    known_as: str, is_in: bool, authority: Authority, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(socket, "gethostbyaddr", lambda address: (known_as, [], [address]))
    caller = connected(authority, authority.issue("member", names=["*.example"]))
    verifier = ClientVerifier(Tls("cert", "key"), "peer", check_address=True)
    assert verifier.refusal(caller) is None
    reason = await verifier.looked_up(caller)
    assert reason == ("" if is_in else f'tls: "{ADDRESS}" does not match any of DNSNames ["*.example"]')


@pytest.mark.parametrize(
    ("allowed", "is_called"),
    [({"allowed_cns": ("m1",)}, True), ({"allowed_cns": ("m2",)}, False), ({"allowed_hostnames": ("m2",)}, False)],
)
def test_who_may_not_call_is_not_called_either(allowed: dict[str, Any], is_called: bool, authority: Authority) -> None:
    issued = authority.issue("m1", names=["localhost"])
    files = Tls(issued.cert, issued.key, authority.cert)
    caller, listener = client_context(replace(files, **allowed)), server_context(files)
    assert caller is not None
    assert listener is not None
    caller.check_hostname = False
    if is_called:
        shake_hands(caller, listener)
    else:
        with pytest.raises(ssl.SSLError, match="client certificate authentication failed"):
            shake_hands(caller, listener)


def test_who_calls_may_have_no_certificate_or_another_than_who_listens(authority: Authority) -> None:
    listening, calling = authority.issue("listens"), authority.issue("calls")
    assert client_context(Tls()) is None
    assert client_context(Tls(ca_file=authority.cert)) is not None
    files = Tls(
        listening.cert, listening.key, authority.cert, client_cert_file=calling.cert, client_key_file=calling.key
    )
    caller, listener = client_context(files), server_context(files)
    assert caller is not None
    assert listener is not None
    caller.check_hostname = False
    _, end = shake_hands(caller, listener)
    assert end.peer.certificate.subject.common_name == "calls"


def test_an_issuer_that_was_sent_along_may_be_revoked_too(authority: Authority) -> None:
    issuer = x509.load_pem_x509_certificate(Path(authority.cert).read_bytes()).serial_number
    issued = authority.issue("member", names=["m1.example"])
    caller = connected(authority, issued)
    for serial, is_in in ((issued.serial, False), (issuer, False), (1, True)):
        verifier = ClientVerifier(
            Tls("cert", "key", crl_file=authority.revoke(Issued("", "", serial))), "client", check_address=False
        )
        reason = verifier.refusal(caller)
        shown = serial.to_bytes(20).lstrip(b"\0").hex()  # etcd prints whole bytes, without leading zero bytes.
        assert reason == ("" if is_in else f"transport: certificate serial {shown} revoked")


@pytest.mark.parametrize(
    ("listener_allows", "caller_allows", "expected"),
    [("m2", "m1", "remote error: tls: bad certificate"), ("m1", "m2", "client certificate authentication failed")],
)
async def test_a_caller_learns_whose_name_was_refused(listener_allows, caller_allows, expected, authority) -> None:
    issued = authority.issue("m1", addresses=["127.0.0.1"])
    files = Tls(issued.cert, issued.key, authority.cert)
    url = f"https://127.0.0.1:{free_port()}"
    async with Scope() as scope:
        context = server_context(replace(files, allowed_cns=(listener_allows,)))
        with contextlib.closing(await listen(url, context, None, None, scope)), pytest.raises(ssl.SSLError) as caught:
            await peer_http.get(url, "/version", client_context(replace(files, allowed_cns=(caller_allows,))))
    assert peer_http.failure(url, caught.value) == expected
