"""Certificates for approved requests, as OpenSSL judges them."""

import subprocess
from pathlib import Path

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.x509.oid import NameOID

from harness.tls.pki import Authority as MadeAuthority
from kubette.kube_controller_manager.certificates.authority import Authority
from kubette.kube_controller_manager.certificates.requests import RequestError
from kubette.stdx.clock import SYSTEM_CLOCK


def signing_request() -> bytes:
    key = ec.generate_private_key(ec.SECP256R1())
    name = x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, "jane")])
    request = x509.CertificateSigningRequestBuilder().subject_name(name).sign(key, hashes.SHA256())
    return request.public_bytes(serialization.Encoding.PEM)


@pytest.mark.needs("openssl")
@pytest.mark.parametrize(
    "usages",
    [["client auth"], ["digital signature", "client auth"], ["digital signature", "key encipherment", "client auth"]],
)
def test_a_client_certificate_is_one_for_openssl(tmp_path: Path, usages: list[str]) -> None:
    ca = MadeAuthority(tmp_path, "ca")
    certificate = tmp_path / "jane.crt"
    certificate.write_bytes(Authority(ca.cert, ca.key).sign(signing_request(), usages, 86400, SYSTEM_CLOCK.wall()))
    done = subprocess.run(
        ["openssl", "verify", "-purpose", "sslclient", "-CAfile", ca.cert, str(certificate)],
        capture_output=True,
        text=True,
        check=False,
    )
    assert done.returncode == 0, done.stdout + done.stderr
    text = subprocess.run(
        ["openssl", "x509", "-in", str(certificate), "-noout", "-text"], capture_output=True, text=True, check=True
    ).stdout
    assert ("X509v3 Key Usage" in text) == ("digital signature" in usages)


def test_a_usage_that_does_not_exist_is_named(tmp_path: Path) -> None:
    ca = MadeAuthority(tmp_path, "ca")
    with pytest.raises(RequestError, match="unrecognized usage value: teleport"):
        Authority(ca.cert, ca.key).sign(signing_request(), ["teleport"], 86400, SYSTEM_CLOCK.wall())
