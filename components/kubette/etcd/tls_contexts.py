"""Builds the TLS contexts for clients and peers, generates missing certificates, and decides who may connect."""

import asyncio
import contextlib
import os
import socket
import ssl
from collections.abc import Iterable
from dataclasses import replace
from pathlib import Path
from urllib.parse import urlsplit

from kubette.component_base import error_text, logs
from kubette.component_base.crypto import tls
from kubette.component_base.run import StartupError
from kubette.etcd.options.config import Tls
from kubette.etcd.peers import peer_identity
from kubette.etcd.serving import _tls_alerts
from kubette.stdx import input_files, system_errors, system_trust

log = logs.logger(__name__)
_VERSIONS = {"TLS1.2": ssl.TLSVersion.TLSv1_2, "TLS1.3": ssl.TLSVersion.TLSv1_3, "": ssl.TLSVersion.MAXIMUM_SUPPORTED}
_LOOKUP_TIMEOUT_S = 5.0


def prepare(files: Tls, side: str, data_dir: str, urls: Iterable[str], years: int) -> Tls:
    """Return the given TLS files, or with --auto-tls a self-signed pair that is created once in the data directory.

    Raises StartupError.
    """
    if bool(files.cert_file) != bool(files.key_file):
        raise StartupError(f"KeyFile and CertFile must both be present[key: {files.key_file}, cert: {files.cert_file}]")
    if not files.auto:
        return files
    if files.cert_file:
        log.warning(f"ignoring {side} auto TLS since certs given")
        return replace(files, auto=False)
    directory = Path(data_dir) / "fixtures" / side
    cert = directory / "cert.pem"
    key = directory / "key.pem"
    if not (cert.exists() and key.exists()):
        from kubette.component_base.crypto import self_signed

        hosts = [urlsplit(url).hostname or urlsplit(url).path for url in urls]
        try:
            Path(data_dir).mkdir(parents=True, exist_ok=True, mode=0o700)
            directory.mkdir(parents=True, exist_ok=True, mode=0o700)
            certificate, private = self_signed.make(hosts, years)
            _write(key, private, 0o600)
            _write(cert, certificate, 0o644)
        except OSError as error:
            raise StartupError(f"cannot create cert directory: {error.strerror}: {error.filename}") from error
        log.info("created cert file", path=str(cert))
    return replace(files, cert_file=str(cert), key_file=str(key))


def _write(path: Path, content: bytes, mode: int) -> None:
    fd = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, mode)
    with os.fdopen(fd, "wb") as file:
        file.write(content)


def _restrict(context: ssl.SSLContext, files: Tls) -> None:
    context.minimum_version = _VERSIONS[files.min_version or "TLS1.2"]
    context.maximum_version = _VERSIONS[files.max_version]
    if files.ciphers:
        tls.allow_only(context, files.ciphers)
    if files.allowed_cns or files.allowed_hostnames:
        assert isinstance(context, _tls_alerts.Context), context
        context.refuse_unless(lambda der: _is_allowed(_names_in(der), files))


def _is_allowed(certificate: peer_identity.Certificate, files: Tls) -> bool:
    return not peer_identity.refusal(certificate, (), files.allowed_cns, files.allowed_hostnames, ())


def _names_in(der: bytes) -> peer_identity.Certificate:
    """Return a certificate's names in the form of `getpeercert`, which cannot be called during a handshake."""
    from cryptography import x509

    certificate = x509.load_der_x509_certificate(der)
    common_names = certificate.subject.get_attributes_for_oid(x509.NameOID.COMMON_NAME)
    alternatives = []
    with contextlib.suppress(x509.ExtensionNotFound):
        listed = certificate.extensions.get_extension_for_class(x509.SubjectAlternativeName).value
        alternatives += [("DNS", name) for name in listed.get_values_for_type(x509.DNSName)]
        alternatives += [("IP Address", str(address)) for address in listed.get_values_for_type(x509.IPAddress)]
    return {"subject": [[("commonName", name.value)] for name in common_names], "subjectAltName": alternatives}


def server_context(files: Tls) -> ssl.SSLContext | None:
    """Return a listener's context, or None without files. A CA file requires client certificates, as upstream."""
    if not files.cert_file:
        return None
    required = bool(files.ca_file) or files.client_cert_auth
    context = tls.server_context(files.cert_file, files.key_file, files.ca_file, required, kind=_tls_alerts.Context)
    if required and not files.ca_file:
        system_trust.load(context)
        context.verify_mode = ssl.CERT_REQUIRED
    _restrict(context, files)
    return context


def when_calling(files: Tls) -> Tls:
    """Return the files with the certificate that this member presents when it acts as a client."""
    return (
        replace(files, cert_file=files.client_cert_file, key_file=files.client_key_file)
        if files.client_cert_file
        else files
    )


def client_context(files: Tls) -> ssl.SSLContext | None:
    """Return the context for dialing peers, or None without files. Auto-generated certificates cannot be verified."""
    files = when_calling(files)
    if not files.cert_file and not files.ca_file:  # With only a CA, a member can still call peers that use TLS.
        return None
    context = tls.client_context(
        files.ca_file, files.cert_file, files.key_file, verify=not files.auto, kind=_tls_alerts.Context
    )
    _restrict(context, files)
    if files.allowed_cns or files.allowed_hostnames:
        _call_allowed_only(context, files)
    return context


def _call_allowed_only(context: ssl.SSLContext, files: Tls) -> None:
    """Refuse to dial a peer that may not connect to this member, as upstream does.

    Otherwise that peer would get a connection after all.
    """

    class Checked(_tls_alerts.Connection):
        def do_handshake(self) -> None:
            super().do_handshake()
            if not _is_allowed(self.getpeercert() or {}, files):
                raise _tls_alerts.not_allowed()

    context.sslobject_class = Checked


class ClientVerifier:
    """Checks the certificate of each new client or peer connection, after the handshake."""

    def __init__(self, files: Tls, endpoint: str, check_address: bool) -> None:
        self._files = files
        self._endpoint = endpoint
        self._check_address = check_address and not files.skip_san_verification
        self._revoked: frozenset[int] = frozenset()
        self._stamp = 0
        if files.crl_file:
            self._load_revoked()

    @property
    def is_needed(self) -> bool:
        files = self._files
        return bool(
            files.cert_file and (files.crl_file or files.allowed_cns or files.allowed_hostnames or self._check_address)
        )

    def _load_revoked(self) -> None:
        """Follow the revocation list. Raises StartupError."""
        path = Path(self._files.crl_file)
        try:
            stamp = path.stat().st_mtime_ns
            if stamp == self._stamp:
                return
            content = input_files.read(path)
        except OSError as error:
            raise StartupError(f"open {path}: {system_errors.cause(error)}") from error
        from cryptography import x509

        try:
            crl = x509.load_pem_x509_crl(content) if content.startswith(b"-----") else x509.load_der_x509_crl(content)
        except ValueError as error:
            raise StartupError(f"failed to parse certificate revocation list {path}: {error}") from error
        self._revoked = frozenset(each.serial_number for each in crl)
        self._stamp = stamp

    def refusal(self, transport: asyncio.BaseTransport) -> str | None:
        """Return why the connection is rejected, an empty string to accept it, or None if `looked_up` must decide."""
        if self._files.crl_file:
            try:
                self._load_revoked()
            except StartupError as error:
                return str(error)
        certificate = transport.get_extra_info("peercert")
        if not certificate:
            return ""  # No certificate was requested.
        sent = _serials(transport, certificate) if self._revoked else ()
        reason = peer_identity.refusal(
            certificate, sent, self._files.allowed_cns, self._files.allowed_hostnames, self._revoked
        )
        if reason or not self._check_address:
            return reason
        remote = _remote(transport)
        verdict = peer_identity.address_verdict(certificate, remote)
        if verdict is None:
            return None
        return "" if verdict else f"x509: certificate is not valid for {remote}"

    async def looked_up(self, transport: asyncio.BaseTransport) -> str:
        """Match the peer's address to its certificate's DNS names, by reverse and then forward lookups. Return why the
        connection is rejected, or an empty string to accept it.
        """
        certificate = transport.get_extra_info("peercert") or {}
        remote = _remote(transport)
        names = peer_identity.dns_names(certificate)
        if peer_identity.is_among(names, await _names_of(remote)):
            return ""
        for name in names:
            if name.startswith("*."):
                continue
            try:
                async with asyncio.timeout(_LOOKUP_TIMEOUT_S):
                    found = await asyncio.get_running_loop().getaddrinfo(name, None, type=socket.SOCK_STREAM)
            except (OSError, TimeoutError, UnicodeError):
                continue
            if any(address[0] == remote for *_, address in found):
                return ""
        return f'tls: "{remote}" does not match any of DNSNames [{" ".join(repr(each) for each in names)}]'.replace(
            "'", '"'
        )

    def refuse(self, transport: asyncio.BaseTransport, reason: str) -> None:
        log.warning(f"rejected connection on {self._endpoint} endpoint", remote_addr=_remote(transport), err=reason)
        transport.abort()  # type: ignore[attr-defined]


def _serials(transport: asyncio.BaseTransport, certificate: peer_identity.Certificate) -> list[int]:
    """Return the serial numbers of the certificates that the other end sent. A resumed session has only the leaf."""
    # `SSLObject.get_unverified_chain` of Python 3.13, which is not public before.
    chain = transport.get_extra_info("ssl_object")._sslobj.get_unverified_chain() or ()
    others = [sent.get_info() for sent in chain]
    return [int(each["serialNumber"], 16) for each in (certificate, *others)]


async def _names_of(address: str) -> list[str]:
    """Return the names that a reverse DNS lookup finds for the address."""
    try:
        async with asyncio.timeout(_LOOKUP_TIMEOUT_S):
            name, aliases, _ = await asyncio.get_running_loop().run_in_executor(None, socket.gethostbyaddr, address)
    except (OSError, UnicodeError):
        return []
    return [name, *aliases]


def tell_failures(context: ssl.SSLContext, endpoint: str) -> None:
    """Log failed handshakes, which the event loop drops silently.

    The loop does not reveal the remote address either.
    """

    class Told(_tls_alerts.Connection):
        def do_handshake(self) -> None:
            try:
                super().do_handshake()
            except (ssl.SSLWantReadError, ssl.SSLWantWriteError):
                raise
            except ssl.SSLError as error:
                log.warning(f"rejected connection on {endpoint} endpoint", err=error_text.describe(error))
                raise

    context.sslobject_class = Told


def _remote(transport: asyncio.BaseTransport) -> str:
    name = transport.get_extra_info("peername")
    return str(name[0]) if isinstance(name, tuple) else str(name or "")
