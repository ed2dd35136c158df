"""A refused certificate never looks like a verified one, and refusals have Go's words."""

import contextlib
import ssl
import subprocess
from pathlib import Path

import pytest
from cryptography.x509.oid import ExtendedKeyUsageOID

from harness.tls import pki
from kubette.component_base import error_text
from kubette.component_base.crypto import tls, tls_clients


def shake(
    client: ssl.SSLContext, server: ssl.SSLContext, session: ssl.SSLSession | None = None
) -> tuple[ssl.SSLObject, ssl.SSLObject]:
    up = ssl.MemoryBIO()
    down = ssl.MemoryBIO()
    ends = client.wrap_bio(down, up, server_hostname="server", session=session), server.wrap_bio(up, down, True)
    for end in ends * 3:
        with contextlib.suppress(ssl.SSLWantReadError):
            end.do_handshake()
    ends[1].write(b"x")
    assert ends[0].read() == b"x"
    return ends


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
        assert bool(connection.getpeercert()) == bool(connection.getpeercert(True)) == (not reason)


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
def test_a_client_ignores_the_netscape_type_as_go_does(tmp_path: Path) -> None:
    command = "openssl req -x509 -newkey ed25519 -nodes -subj /CN=x -keyout key -out crt -addext nsCertType=client"
    subprocess.run([*command.split(), "-addext", "subjectAltName=DNS:server"], cwd=tmp_path, check=True)
    shake(tls.client_context(f"{tmp_path}/crt"), tls.server_context(f"{tmp_path}/crt", f"{tmp_path}/key"))
