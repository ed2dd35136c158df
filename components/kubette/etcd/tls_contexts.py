"""Builds the TLS contexts for clients and peers, generates missing certificates, and decides who may connect."""

import asyncio
import os
import socket
import ssl
from collections.abc import Iterable
from dataclasses import replace
from pathlib import Path

from kubette.component_base import error_text, logs
from kubette.component_base.crypto import tls, tls_words
from kubette.component_base.crypto.go_x509 import certificates
from kubette.component_base.run import StartupError
from kubette.etcd.options.config import Tls
from kubette.etcd.peers import peer_identity
from kubette.etcd.serving import tls_alerts
from kubette.etcd_api.errors import Code, RpcError
from kubette.stdx import go_pem, go_urls, input_files, system_errors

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

        hosts = [url.hostname or url.path for url in map(go_urls.parse_or_empty, urls)]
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
        assert isinstance(context, tls_alerts.Context), context
        context.allows = lambda found: peer_identity.is_allowed(found, files.allowed_cns, files.allowed_hostnames)


def server_context(files: Tls) -> ssl.SSLContext | None:
    """Return a listener's context, or None without files. A CA file requires client certificates, as upstream."""
    if not files.cert_file:
        return None
    required = bool(files.ca_file) or files.client_cert_auth
    context = tls.server_context(files.cert_file, files.key_file, files.ca_file, required, kind=tls_alerts.Context)
    if required and not files.ca_file:
        context.load_default_certs()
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
        files.ca_file, files.cert_file, files.key_file, verify=not files.auto, kind=tls_alerts.Context
    )
    _restrict(context, files)
    return context


class GatewayLogin:
    """Refuses what upstream's JSON gateway cannot do.

    That gateway is a client of its own member, and logs in with the member's certificate. Ours calls the methods
    directly, so it would hide a certificate that is unfit for that. Raises StartupError.
    """

    def __init__(self, files: Tls) -> None:
        self._context = server_context(files)
        self._cert_file = when_calling(files).cert_file
        if files.client_cert_file:
            tls.check_pair(files.client_cert_file, files.client_key_file)

    def check(self) -> None:
        """Raise RpcError if the client port would refuse the member's own certificate."""
        if refused := self.refusal():
            alert = tls_words.alert_for(refused)
            raise RpcError(Code.UNAVAILABLE, f'connection error: desc = "error reading server preface: {alert}"')

    def refusal(self) -> tls_words.Refused | None:
        """Return the error with which the client port would refuse the certificate, and log it."""
        context = self._context
        if not isinstance(context, tls.Context) or context.verify_mode == ssl.CERT_NONE:
            return None
        try:
            sent = certificates.encodings_in(input_files.read(self._cert_file))
            if sent:
                context.judge(sent, is_client=True, host="")
        except tls_words.Refused as error:
            cause = "the JSON gateway logs in with this certificate"
            log.warning("rejected connection on client endpoint", cert_file=self._cert_file, cause=cause, err=error)
            return error
        except OSError:
            pass  # The file is being replaced, and the member still has its last certificate.
        return None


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
        return bool(files.cert_file and (files.crl_file or self._check_address))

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
            block = next(go_pem.blocks(content), None) if content.startswith(b"-----BEGIN X509 CRL") else None
            crl = x509.load_der_x509_crl(block.content if block else content)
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
        peer = tls.peer_of(transport.get_extra_info("ssl_object"))
        if peer is None:
            return ""  # No certificate was requested.
        reason = peer_identity.revocation(peer.sent, self._revoked)
        if reason or not self._check_address:
            return reason
        remote = _remote(transport)
        verdict = peer_identity.is_from(peer.certificate, remote)
        if verdict is None:
            return None
        return "" if verdict else f"x509: certificate is not valid for {remote}"

    async def looked_up(self, transport: asyncio.BaseTransport) -> str:
        """Match the peer's address to its certificate's DNS names, by reverse and then forward lookups. Return why the
        connection is rejected, or an empty string to accept it.
        """
        peer = tls.peer_of(transport.get_extra_info("ssl_object"))
        remote = _remote(transport)
        names = peer.certificate.extensions.alternatives.dns if peer else ()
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

    class Told(tls_alerts.Connection):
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
