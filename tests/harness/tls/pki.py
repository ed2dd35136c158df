"""Certificates for tests: CAs, and what they issue, as files."""

import datetime
import ipaddress
import ssl
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.x509.oid import NameOID

from kubette.component_base.crypto.tls import trusting

_BEGIN = datetime.datetime(2020, 1, 1, tzinfo=datetime.UTC)
_END = datetime.datetime(2100, 1, 1, tzinfo=datetime.UTC)


@dataclass(frozen=True)
class Issued:
    cert: str
    key: str
    serial: int


def _name(common_name: str, organization: str = "") -> x509.Name:
    parts = [x509.NameAttribute(NameOID.COMMON_NAME, common_name)] if common_name else []
    if organization:
        parts.append(x509.NameAttribute(NameOID.ORGANIZATION_NAME, organization))
    return x509.Name(parts)


def _pem(key: ec.EllipticCurvePrivateKey) -> bytes:
    return key.private_bytes(
        serialization.Encoding.PEM, serialization.PrivateFormat.TraditionalOpenSSL, serialization.NoEncryption()
    )


class Authority:
    """Its certificate is at `cert`, its key at `key`."""

    def __init__(self, directory: Path, name: str) -> None:
        self._directory = directory
        self._key = ec.generate_private_key(ec.SECP256R1())
        self._name = _name(name)
        self._label = name
        builder = self._builder(self._name, self._key).add_extension(
            x509.BasicConstraints(ca=True, path_length=None), critical=True
        )
        self.cert = self._write(
            f"{name}.crt", builder.sign(self._key, hashes.SHA256()).public_bytes(serialization.Encoding.PEM)
        )
        self.key = self._write(f"{name}-ca.key", _pem(self._key))

    def _builder(
        self, subject: x509.Name, key: ec.EllipticCurvePrivateKey, years: tuple[int, int] = (_BEGIN.year, _END.year)
    ) -> x509.CertificateBuilder:
        builder = x509.CertificateBuilder().subject_name(subject).issuer_name(self._name).public_key(key.public_key())
        begin, end = (_BEGIN.replace(year=year) for year in years)
        return builder.serial_number(x509.random_serial_number()).not_valid_before(begin).not_valid_after(end)

    def _write(self, name: str, content: bytes) -> str:
        path = self._directory / name.replace(":", "_").replace("/", "_")
        path.write_bytes(content)
        return str(path)

    def issue(
        self,
        common_name: str,
        *,
        addresses: Sequence[str] = (),
        names: Sequence[str] = (),
        organization: str = "",
        years: tuple[int, int] = (_BEGIN.year, _END.year),
        usage: x509.ObjectIdentifier | None = None,
    ) -> Issued:
        """A certificate for servers and clients, unless it is for one `usage`; good from the beginning of one year to
        that of another.
        """
        key = ec.generate_private_key(ec.SECP256R1())
        builder = self._builder(_name(common_name, organization), key, years)
        if usage is not None:
            builder = builder.add_extension(x509.ExtendedKeyUsage([usage]), critical=False)
        alternatives: list[x509.GeneralName] = [x509.IPAddress(ipaddress.ip_address(each)) for each in addresses]
        alternatives += [x509.DNSName(each) for each in names]
        if alternatives:
            builder = builder.add_extension(x509.SubjectAlternativeName(alternatives), critical=False)
        certificate = builder.sign(self._key, hashes.SHA256())
        stem = f"{self._label}-{common_name}-{certificate.serial_number % 10**8}"
        cert = self._write(f"{stem}.crt", certificate.public_bytes(serialization.Encoding.PEM))
        return Issued(cert, self._write(f"{stem}.key", _pem(key)), certificate.serial_number)

    def revoke(self, *issued: Issued) -> str:
        """A revocation list with these; its path."""
        builder = x509.CertificateRevocationListBuilder().issuer_name(self._name).last_update(_BEGIN).next_update(_END)
        for each in issued:
            builder = builder.add_revoked_certificate(
                x509.RevokedCertificateBuilder().serial_number(each.serial).revocation_date(_BEGIN).build()
            )
        return self._write(
            f"{self._label}.crl", builder.sign(self._key, hashes.SHA256()).public_bytes(serialization.Encoding.PEM)
        )

    def client_context(self, issued: Issued | None = None) -> ssl.SSLContext:
        """A client that trusts this CA, and shows a certificate if it has one."""
        context = trusting(str(self.cert))
        if issued is not None:
            context.load_cert_chain(issued.cert, issued.key)
        return context


def expire(certificate: Path, authority: Path) -> None:
    """Signed by the same CA (whose key lies beside it), of the same subject, key and extensions, and over since
    yesterday.
    """
    old, issuer = (x509.load_pem_x509_certificate(path.read_bytes()) for path in (certificate, authority))
    key = serialization.load_pem_private_key(authority.with_suffix(".key").read_bytes(), None)
    now = datetime.datetime.now(datetime.UTC)
    builder = (
        x509.CertificateBuilder().subject_name(old.subject).issuer_name(issuer.subject).public_key(old.public_key())
    )
    builder = builder.serial_number(x509.random_serial_number()).not_valid_before(now - datetime.timedelta(days=366))
    builder = builder.not_valid_after(now - datetime.timedelta(days=1))
    for extension in old.extensions:
        builder = builder.add_extension(extension.value, extension.critical)
    certificate.write_bytes(builder.sign(key, hashes.SHA256()).public_bytes(serialization.Encoding.PEM))
