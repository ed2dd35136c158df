"""A refused certificate never looks like a verified one, and refusals have Go's words."""

import asyncio
import contextlib
import gc
import os
import socket
import ssl
import subprocess
import weakref
from pathlib import Path

import pytest
import uvloop
from aiohttp import web
from cryptography.x509.oid import ExtendedKeyUsageOID

from harness.tls import pki, shapes
from harness.tls.go_judge import cases, encoding
from kubette.client.kubeconfig import ClientConfig
from kubette.component_base import error_text
from kubette.component_base.crypto import tls, tls_clients, tls_resumption
from kubette.kube_apiserver.connections import Connections, Unreachable
from kubette.stdx.clock import SYSTEM_CLOCK
from kubette.stdx.clock_setting import Setting


def shake(
    client: ssl.SSLContext, server: ssl.SSLContext, session: ssl.SSLSession | None = None, name: str = "server"
) -> tuple[ssl.SSLObject, ssl.SSLObject]:
    up = ssl.MemoryBIO()
    down = ssl.MemoryBIO()
    ends = client.wrap_bio(down, up, server_hostname=name, session=session), server.wrap_bio(up, down, True)
    for end in ends * 3:
        with contextlib.suppress(ssl.SSLWantReadError):
            end.do_handshake()
    ends[1].write(b"x")
    assert ends[0].read() == b"x"
    return ends


def test_a_closed_connection_is_freed_without_the_garbage_collector(tmp_path: Path) -> None:
    """A quiet server may not collect for an hour, and the collector does not know of OpenSSL's memory."""
    authority = pki.Authority(tmp_path, "ca")
    pair = authority.issue("server", names=["server"])
    asking, serving = shake(tls.client_context(authority.cert), tls.server_context(pair.cert, pair.key))
    with contextlib.suppress(ssl.SSLWantReadError):
        asking.unwrap()
    gc.disable()
    try:
        assert serving.read() == b""
        reference = weakref.ref(serving)
        del serving
        assert reference() is None
    finally:
        gc.enable()


@pytest.mark.parametrize("version", [ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3])
@pytest.mark.parametrize(
    ("issuer", "traits", "reason"),
    [
        ("", {}, ""),
        ("", {"years": (2020, 2021)}, "is after 2021-01-01T00:00:00Z"),
        ("", {"usage": ExtendedKeyUsageOID.SERVER_AUTH}, "incompatible key usage"),
        ("other", {}, "signed by unknown authority"),
        ("ca", {}, "signed by unknown authority"),  # This one only has the name of the right CA.
    ],
)
def test_only_a_good_certificate_is_shown_also_in_a_resumed_session(
    tmp_path: Path, version: ssl.TLSVersion, issuer: str, traits: dict, reason: str
) -> None:
    authority = pki.Authority(tmp_path, "ca")
    pair = authority.issue("server", names=["server"])
    server = tls.server_context(pair.cert, pair.key, authority.cert, kind=tls_clients.Context)
    (tmp_path / "other").mkdir()
    signer = pki.Authority(tmp_path / "other", issuer) if issuer else authority
    client = authority.client_context(signer.issue("jane", **traits))
    client.maximum_version = version
    asking, first = shake(client, server)
    _, resumed = shake(client, server, asking.session)
    assert resumed.session_reused
    assert reason in str(tls_clients.refusal_of(first))
    for connection in (first, resumed):
        assert bool(tls_clients.refusal_of(connection)) == bool(reason)
        assert bool(connection.getpeercert(True)) == (not reason)


@pytest.mark.parametrize(
    ("traits", "words"),
    [
        ({"names": ["server"], "years": (2020, 2021)}, "is after 2021-01-01T00:00:00Z"),
        ({"names": ["a", "b"]}, "x509: certificate is valid for a, b, not server"),
        ({"names": ["server"], "usage": ExtendedKeyUsageOID.CLIENT_AUTH}, "incompatible key usage"),
    ],
)
def test_a_client_says_what_is_wrong_with_the_servers_certificate(tmp_path: Path, traits: dict, words: str) -> None:
    authority = pki.Authority(tmp_path, "ca")
    pair = authority.issue("name", **traits)
    with pytest.raises(ssl.SSLCertVerificationError) as refused:
        shake(tls.client_context(authority.cert), tls.server_context(pair.cert, pair.key))
    assert error_text.describe(refused.value).endswith(words)


@pytest.mark.parametrize(
    ("host", "traits", "words"),
    [
        ("a.example", {}, "signed by unknown authority"),
        ("192.0.2.1", {}, "because it doesn't contain any IP SANs"),
        ("a.b.example", {}, "valid for *.example, not a.b.example"),
        ("192.0.2.1", {"years": (2020, 2021)}, "is after 2021-01-01T00:00:00Z"),
    ],
)
def test_dates_and_names_are_checked_before_the_signer(tmp_path: Path, host: str, traits: dict, words: str) -> None:
    pair = pki.Authority(tmp_path, "other").issue("name", names=["*.example"], **traits)
    client = tls.client_context(pki.Authority(tmp_path, "ca").cert)
    with pytest.raises(ssl.SSLCertVerificationError) as refused:
        shake(client, tls.server_context(pair.cert, pair.key), name=host)
    assert error_text.describe(refused.value).endswith(words)


def test_a_common_name_does_not_name_a_server(tmp_path: Path) -> None:
    authority = pki.Authority(tmp_path, "ca")
    pair = authority.issue("server")
    with pytest.raises(ssl.SSLCertVerificationError, match="legacy Common Name"):
        shake(tls.client_context(authority.cert), tls.server_context(pair.cert, pair.key))


@pytest.mark.needs("openssl")
def test_a_certificate_that_is_no_ca_vouches_for_nobody(tmp_path: Path) -> None:
    authority = pki.Authority(tmp_path, "ca")
    leaf = authority.issue("leaf", names=["leaf"])
    command = "openssl req -newkey ed25519 -nodes -subj /CN=server -keyout key"
    command += f" | openssl x509 -req -set_serial 1 -CA {leaf.cert} -CAkey {leaf.key}"
    signed = subprocess.check_output(["sh", "-c", command], cwd=tmp_path)
    (tmp_path / "crt").write_bytes(signed + Path(leaf.cert).read_bytes())
    with pytest.raises(ssl.SSLCertVerificationError):
        shake(tls.client_context(authority.cert), tls.server_context(f"{tmp_path}/crt", f"{tmp_path}/key"))


@pytest.mark.needs("openssl")
@pytest.mark.parametrize("assigned", [{}, {"verify_mode": ssl.CERT_REQUIRED}, {"check_hostname": True}])
def test_both_ends_ignore_the_netscape_type_as_go_does(tmp_path: Path, assigned: dict) -> None:
    command = "openssl req -x509 -newkey ed25519 -nodes -subj /CN=x -keyout key -out crt -addext nsCertType=email"
    subprocess.run([*command.split(), "-addext", "subjectAltName=DNS:server"], cwd=tmp_path, check=True)
    cert, key = f"{tmp_path}/crt", f"{tmp_path}/key"
    client = tls.client_context(cert, cert, key, verify=not assigned)
    client.load_verify_locations(cert)
    for name, value in assigned.items():
        setattr(client, name, value)
    assert client.verify_mode == ssl.CERT_REQUIRED
    _, served = shake(client, tls.server_context(cert, key, cert, require_client=True))
    assert tls.peer_of(served).certificate.subject.common_name == "x"


@pytest.mark.parametrize(
    ("name", "traits", "words"),
    [
        ("a.b.example", {"names": ["*.b.example"]}, ""),
        ("a.a.b.example", {"names": ["*.b.example"]}, "valid for *.b.example, not a.a.b.example"),
        ("ab.b.example", {"names": ["a*.b.example"]}, "valid for a*.b.example, not ab.b.example"),
        ("a", {"names": ["a"]}, ""),
        ("a", {"names": ["b"]}, "valid for b, not a"),
        ("::1", {"addresses": ["::1"]}, ""),
        ("10.0.0.1", {"addresses": ["10.0.0.2"], "names": ["10.0.0.1"]}, "valid for 10.0.0.2, not 10.0.0.1"),
        ("common", {}, "relies on legacy Common Name field, use SANs instead"),
    ],
)
def test_a_client_checks_the_servers_name(tmp_path: Path, name: str, traits: dict, words: str) -> None:
    authority = pki.Authority(tmp_path, "ca")
    pair = authority.issue("common", **traits)
    client = tls.client_context(authority.cert)
    client.hostname_checks_common_name = False
    with pytest.raises(ssl.SSLCertVerificationError) if words else contextlib.nullcontext() as refused:
        shake(client, tls.server_context(pair.cert, pair.key), name=name)
    assert not words or error_text.describe(refused.value).endswith(words)


def test_dates_are_judged_by_the_clusters_clock(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    authority = pki.Authority(tmp_path, "ca")
    later = authority.issue("later", names=["server"], years=(2070, 2072))
    earlier = authority.issue("earlier", names=["server"], years=(2020, 2060))
    in_2071 = ssl.cert_time_to_seconds("Jan 1 00:00:00 2071 GMT")
    monkeypatch.setitem(vars(SYSTEM_CLOCK), "setting", Setting(lead_s=in_2071 - SYSTEM_CLOCK.host_wall()))
    server = tls.server_context(later.cert, later.key, authority.cert, kind=tls_clients.Context)
    assert shake(tls.client_context(authority.cert, later.cert, later.key), server)[1].getpeercert(True)
    _, served = shake(tls.client_context(authority.cert, earlier.cert, earlier.key), server)
    assert "is after 2060-01-01T00:00:00Z" in str(tls_clients.refusal_of(served))
    with pytest.raises(ssl.SSLCertVerificationError, match="is after 2060-01-01T00:00:00Z"):
        shake(tls.client_context(authority.cert), tls.server_context(earlier.cert, earlier.key))


def test_a_webhooks_certificate_may_be_of_the_hosts_time_unless_the_machines_clock_is_wrong(tmp_path, monkeypatch):
    authority = pki.Authority(tmp_path, "ca")
    lead_s = ssl.cert_time_to_seconds("Jan 1 00:00:00 2071 GMT") - SYSTEM_CLOCK.host_wall()

    def call(years):
        issued = authority.issue("webhook", names=["server"], years=years)
        context = Connections("test").context(ClientConfig("https://server", ca_file=authority.cert))
        shake(context, tls.server_context(issued.cert, issued.key))

    monkeypatch.setitem(vars(SYSTEM_CLOCK), "setting", Setting(lead_s=lead_s))
    call((2020, 2060))
    call((2070, 2072))
    with pytest.raises(ssl.SSLCertVerificationError, match="is after 2021-01-01T00:00:00Z"):
        call((2020, 2021))
    monkeypatch.setitem(vars(SYSTEM_CLOCK), "setting", Setting(skew_s=lead_s))
    with pytest.raises(ssl.SSLCertVerificationError, match="is after 2060-01-01T00:00:00Z"):
        call((2020, 2060))


async def test_a_webhook_that_has_followed_a_step_needs_a_certificate_of_that_time(tmp_path, monkeypatch):
    authority = pki.Authority(tmp_path, "ca")
    old, renewed = (authority.issue(str(end), names=["localhost"], years=(2020, end)) for end in (2060, 2072))
    serving = tls.server_context(old.cert, old.key)
    servers_year = 2030

    async def respond(_):
        return web.Response(headers={"Date": f"Thu, 01 Jan {servers_year} 00:00:00 GMT"})

    runner = web.ServerRunner(web.Server(respond))
    await runner.setup()
    await web.TCPSite(runner, "127.0.0.1", 0, ssl_context=serving).start()
    address = f"https://127.0.0.1:{runner.addresses[0][1]}"
    server = ClientConfig(address, ca_file=authority.cert, tls_server_name="localhost")
    connections = Connections("test")
    try:
        lead_s = ssl.cert_time_to_seconds("Jan 1 00:00:00 2071 GMT") - SYSTEM_CLOCK.host_wall()
        monkeypatch.setitem(vars(SYSTEM_CLOCK), "setting", Setting(lead_s=lead_s))
        assert (await connections.ask(server, "/", {}, 30)).code == 200
        servers_year = 2071
        for _ in range(2):
            with pytest.raises(Unreachable, match="is after 2060-01-01T00:00:00Z"):
                await connections.ask(server, "/", {}, 30)
        serving.load_cert_chain(renewed.cert, renewed.key)
        assert (await connections.ask(server, "/", {}, 30)).code == 200
    finally:
        await connections.close()
        await runner.cleanup()


def test_a_server_names_the_client_cas_that_it_accepts(tmp_path: Path) -> None:
    authorities = [pki.Authority(tmp_path, name) for name in ("first-ca", "second-ca")]
    pair = pki.Authority(tmp_path, "ca").issue("server")
    server = tls.server_context(pair.cert, pair.key, authorities[0].cert)
    server.name_client_authorities(each.cert for each in authorities)
    client = tls.client_context(verify=False)
    client.maximum_version = ssl.TLSVersion.TLSv1_2  # This version sends the names unencrypted.
    up = ssl.MemoryBIO()
    down = ssl.MemoryBIO()
    for end in (client.wrap_bio(down, up), server.wrap_bio(up, down, True)):
        with pytest.raises(ssl.SSLWantReadError):
            end.do_handshake()
    sent = down.read()
    assert b"first-ca" in sent
    assert b"second-ca" in sent


def test_a_server_that_requires_a_certificate_says_why_it_refuses(tmp_path: Path) -> None:
    authority = pki.Authority(tmp_path, "ca")
    pair = authority.issue("server", names=["server"])
    foreign = pki.Authority(tmp_path, "other").issue("jane")
    server = tls.server_context(pair.cert, pair.key, authority.cert, require_client=True)
    for files, words in (((), "didn't provide a certificate"), ((foreign.cert, foreign.key), "unknown authority")):
        with pytest.raises(ssl.SSLError) as refused:
            shake(tls.client_context(authority.cert, *files), server)
        assert error_text.describe(refused.value).endswith(words)


def test_a_client_resumes_its_session_and_agrees_on_a_protocol(tmp_path: Path) -> None:
    authority = pki.Authority(tmp_path, "ca")
    pair = authority.issue("server", names=["server"])
    server = tls.server_context(pair.cert, pair.key, authority.cert)
    server.set_alpn_protocols(["http/1.1", "h2"])
    client = tls.client_context(authority.cert, pair.cert, pair.key, kind=tls_resumption.Context)
    client.set_alpn_protocols(["h2", "http/1.1"])
    first = shake(client, server)
    second = shake(client, server)
    assert [end.session_reused for end in (*first, *second)] == [False, False, True, True]
    assert {end.selected_alpn_protocol() for end in (*first, *second)} == {"http/1.1"}


@pytest.mark.parametrize("new_loop", [asyncio.new_event_loop, uvloop.new_event_loop], ids=["asyncio", "uvloop"])
def test_event_loops_and_blocking_sockets_carry_a_long_stream_to_its_end(tmp_path: Path, new_loop) -> None:
    authority = pki.Authority(tmp_path, "ca")
    pair = authority.issue("server", names=["server"])
    client = tls.client_context(authority.cert, pair.cert, pair.key)
    content = os.urandom(1 << 20)

    async def echo(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        writer.write(await reader.readexactly(len(content)))
        writer.close()

    def ask(address: tuple[str, int]) -> bytes:
        with client.wrap_socket(socket.create_connection(address, 10), server_hostname="server") as sock:
            sock.sendall(content)
            with sock.makefile("rb") as response:
                return response.read()

    async def run() -> None:
        context = tls.server_context(pair.cert, pair.key, authority.cert, kind=tls_clients.Context)
        async with asyncio.timeout(10), await asyncio.start_server(echo, "127.0.0.1", 0, ssl=context) as server:
            address = server.sockets[0].getsockname()
            assert await asyncio.to_thread(ask, address) == content
            reader, writer = await asyncio.open_connection(*address, ssl=client, server_hostname="server")
            writer.write(content)
            assert await reader.read() == content
            writer.close()
            await writer.wait_closed()

    with asyncio.Runner(loop_factory=new_loop) as runner:
        runner.run(run())


@pytest.mark.parametrize("version", [ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3])
@pytest.mark.parametrize("kind", [tls.Context, tls_clients.Context])
def test_a_resumed_session_keeps_its_intermediates_but_not_an_outdated_verdict(tmp_path, monkeypatch, version, kind):
    shape = shapes.write(tmp_path)["intermediate-sent"]
    server = tls.server_context(shape.cert, shape.key, shape.trust, kind=kind)
    client = tls.client_context(shape.trust, shape.cert, shape.key)
    client.maximum_version = version
    asking, _ = shake(client, server, name="127.0.0.1")
    for end in shake(client, server, asking.session, name="127.0.0.1"):
        assert (end.session_reused, bool(end.getpeercert(True))) == (True, True)
    monkeypatch.setitem(vars(SYSTEM_CLOCK), "wall", lambda: 4e9)
    with pytest.raises(ssl.SSLCertVerificationError, match="has expired"):
        shake(client, server, asking.session, name="127.0.0.1")


def test_a_handshake_that_nobody_has_asked_for_trusts_nobody(tmp_path):
    shape = shapes.write(tmp_path)["forged"]
    up = ssl.MemoryBIO()
    down = ssl.MemoryBIO()
    client = tls.client_context(shape.trust).wrap_bio(down, up, server_hostname="127.0.0.1")
    server = tls.server_context(shape.cert, shape.key).wrap_bio(up, down, True)
    for step in (client.read, server.do_handshake):
        with pytest.raises(ssl.SSLWantReadError):
            step()
    with pytest.raises(ssl.SSLError, match="(?i)certificate.verify.failed"):
        client.read()


def test_a_server_outside_the_cluster_may_have_a_certificate_of_the_hosts_time(tmp_path, monkeypatch):
    authority = pki.Authority(tmp_path, "ca")
    issued = authority.issue("registry", names=["server"], years=(2020, 2060))
    monkeypatch.setitem(vars(SYSTEM_CLOCK), "setting", Setting(lead_s=2e9))
    assert shake(tls.trusting(authority.cert), tls.server_context(issued.cert, issued.key))[0].getpeercert(True)


def test_both_ends_take_an_rsa_key_of_1024_bits_and_a_file_as_people_save_it(tmp_path):
    draft = cases.end_entity(encoding.name("small"), "rsa1024")
    draft.add(cases.ALTERNATIVES, encoding.sequence(encoding.value(0x82, b"server")))
    damaged = b"-----BEGIN CERTIFICATE-----\n(cut short)\n-----END CERTIFICATE-----\n"
    text = "# Für die Tests\n".encode() + damaged + cases.pem(draft.signed()) + encoding.key_file("rsa1024")
    (tmp_path / "all.pem").write_bytes(text.replace(b"\n", b" \r\n"))
    path = str(tmp_path / "all.pem")
    ends = shake(tls.client_context(path, path, path), tls.server_context(path, path, path, require_client=True))
    assert [tls.peer_of(end).certificate.subject.common_name for end in ends] == ["small", "small"]
