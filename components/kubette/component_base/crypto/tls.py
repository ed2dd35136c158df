"""Builds TLS contexts as upstream's programs do, and reloads them when a certificate file changes."""

import functools
import math
import os
import ssl
from collections.abc import Callable, Iterable, Sequence
from typing import Any

from kubette.component_base import logs
from kubette.component_base.crypto import key_pairs, tls_names, tls_peers, tls_words
from kubette.component_base.crypto.go_x509 import certificates, chains, names
from kubette.component_base.crypto.tls_peers import Peer
from kubette.component_base.run import StartupError
from kubette.stdx import input_files, system_errors, system_trust
from kubette.stdx.clock import SYSTEM_CLOCK

log = logs.logger(__name__)


class _Judged:
    """Makes one end of a connection ask its context about the other end's certificates."""

    peer: Peer | None = None  # It is set when the handshake has succeeded, if the other end has a certificate.
    _handshake: tls_peers.Handshake | None = None

    def _shake(self: Any, step: Callable[[], object]) -> None:
        if self._handshake is None:
            judge = functools.partial(self.context.judge, is_client=self.server_side, host=self.server_hostname or "")
            self._handshake = tls_peers.Handshake(judge)
        handshake = self._handshake
        handshake.run(step)
        shown = self._sslobj.getpeercert(True)
        # OpenSSL asks nobody in a resumed session. Only the certificate whose key was proven may count.
        if shown and (handshake.peer is None or handshake.peer.certificate.encoded != shown):
            handshake.judge((shown, *self.context.intermediates.after(shown)))
        if handshake.peer:
            self.context.intermediates.remember(handshake.peer)
        self.peer = handshake.peer


class Connection(_Judged, ssl.SSLObject):
    """A TLS connection of an event loop."""

    def do_handshake(self) -> None:
        self._shake(super().do_handshake)


class _Socket(_Judged, ssl.SSLSocket):
    def do_handshake(self, block: bool = False) -> None:
        self._shake(functools.partial(super().do_handshake, block))


def peer_of(connection: ssl.SSLObject | None) -> Peer | None:
    """Return the certificates that the other end has sent. The caller must find out whether they are trusted."""
    if connection is None:
        return None
    if isinstance(connection, Connection):
        return connection.peer
    shown = connection.getpeercert(binary_form=True)  # A caller's own context has verified this.
    return Peer([shown], connection.server_side) if shown else None


def subject_of(connection: ssl.SSLObject | None) -> names.Name | None:
    """Return the subject of the other end's certificate, unless it has none or the connection hides it as refused."""
    peer = peer_of(connection) if connection and connection.getpeercert(binary_form=True) else None
    return peer.certificate.subject if peer else None


class Context(ssl.SSLContext):
    """A context that judges certificates as Go does, by the cluster's clock.

    Its connections run on `tls_engine`, and the base class only holds their simple settings. OpenSSL is never told
    what the context trusts, so it would refuse every peer if it were asked by mistake.
    """

    sslobject_class = Connection
    sslsocket_class = _Socket
    # A program that cannot see the cluster's clock makes its certificates in the host's time, and never renews them.
    is_for_foreign_peer = False
    # A context that calls out notes when the first of the certificates that it has accepted ends.
    is_calling_out = False
    peers_valid_until = math.inf

    def __init__(self, protocol: int) -> None:  # the base class takes the protocol in `__new__`
        from kubette.component_base.crypto.tls_engine import Engine

        self.trust = tls_peers.Trust()
        self.intermediates = tls_peers.Intermediates()
        self._engine = Engine()

    def judge(self, encoded: Sequence[bytes], is_client: bool, host: str) -> Peer:
        """Return the peer that has sent these certificates, if the handshake may go on. Raises Refused."""
        peer = Peer(encoded, is_client)
        if self.verify_mode != ssl.CERT_NONE:
            self.check_trust(peer, host if self.check_hostname else "")
        peer.check_key()
        return peer

    def check_trust(self, peer: Peer, host: str) -> None:
        """Raise Refused unless the context's CAs vouch for the peer."""
        try:
            chain = self._chain_of(peer, host)
        except chains.Untrusted as error:
            raise tls_words.untrusted(error, peer.is_client) from None
        if self.is_calling_out:
            self.peers_valid_until = min(self.peers_valid_until, *(each.not_after for each in chain))

    def _chain_of(self, peer: Peer, host: str) -> chains.Chain:
        try:
            return peer.verify(self.trust.roots, SYSTEM_CLOCK.wall(), host)
        except chains.Untrusted as error:
            if not self.is_for_foreign_peer:
                raise
            try:
                return peer.verify(self.trust.roots, SYSTEM_CLOCK.unmoved_wall(), host)
            except chains.Untrusted as in_host_time:
                # If only the cluster's time objects to the dates, the user has to mend something else.
                raise error if in_host_time.cause is chains.Cause.OUT_OF_DATE else in_host_time from None

    def name_client_authorities(self, ca_files: Iterable[str]) -> None:
        """Make a server tell its clients which CAs it accepts, as Go does, so that they can choose a certificate."""
        authorities = certificates.readable_in(b"\n".join(map(input_files.read, ca_files)))
        self._engine.name_client_authorities(b"".join(each.pem() for each in authorities))

    def load_cert_chain(self, certfile: Any, keyfile: Any = None, password: Any = None) -> None:
        assert password is None, "Go reads no encrypted keys"
        self.load_pair(input_files.read(certfile), input_files.read(certfile if keyfile is None else keyfile))

    def load_pair(self, certificate: bytes, key: bytes) -> None:
        """Use the chain and the key in these PEM texts. Raises SSLError."""
        try:
            pem = key_pairs.plain_pem(certificate, key)
        except ValueError as error:
            raise ssl.SSLError(ssl.SSL_ERROR_SSL, str(error)) from None
        self._engine.load_pair(pem)

    def load_verify_locations(self, cafile: Any = None, capath: Any = None, cadata: Any = None) -> None:
        """Trust more certificates. A damaged one is passed over, as in Go. Raises SSLError if none is left."""
        if capath is not None:
            self.trust.add_on_demand(system_trust.files_in(os.fspath(capath)))
        if cafile is not None:
            self._trust_pem(input_files.read(cafile))
        if cadata is not None:
            text = cadata if isinstance(cadata, str) else ssl.DER_cert_to_PEM_cert(cadata)
            self._trust_pem(text.encode(errors="replace"))

    def _trust_pem(self, pem: bytes) -> None:
        found = certificates.readable_in(pem)
        if not found:
            raise ssl.SSLError(ssl.SSL_ERROR_SSL, certificates.NONE_FOUND)
        self.trust.add(found)

    def set_default_verify_paths(self) -> None:
        self.trust.add_on_demand(system_trust.files())

    def set_ciphers(self, ciphers: str, /) -> None:
        self._engine.set_ciphers(ciphers)

    def set_alpn_protocols(self, alpn_protocols: Iterable[str]) -> None:
        self._engine.protocols = tuple(each.encode() for each in alpn_protocols)

    def wrap_bio(self, *args: Any, **kwargs: Any) -> ssl.SSLObject:
        connection = super().wrap_bio(*args, **kwargs)
        assert isinstance(connection, Connection), "only a tls.Connection judges the peer of a resumed session"
        return connection

    def _wrap_bio(self, *args: Any, **kwargs: Any) -> object:
        """The `ssl` module calls this for the inner object of an `SSLObject`."""
        return self._engine.wrap_bio(self, *args, **kwargs)

    def _wrap_socket(self, *args: Any, **kwargs: Any) -> object:
        """The `ssl` module calls this for the inner object of an `SSLSocket`."""
        return self._engine.wrap_socket(self, *args, **kwargs)


def load_files(context: ssl.SSLContext, cert_file: str, key_file: str) -> None:
    """Give a context a certificate and its key. Raises StartupError."""
    try:
        context.load_cert_chain(cert_file, key_file)
    except OSError as error:
        raise StartupError(pair_problem(error, read_pem(cert_file), read_pem(key_file))) from error


def check_pair(cert_file: str, key_file: str) -> None:
    """Raise StartupError unless the files are a certificate and its key."""
    load_files(Context(ssl.PROTOCOL_TLS_SERVER), cert_file, key_file)


def read_pem(path: str) -> str:
    """Return a PEM file's text, with a question mark for each byte outside ASCII. Raises StartupError."""
    try:
        return input_files.read(path).decode("latin-1").encode("ascii", "replace").decode()
    except OSError as error:
        call = "read" if isinstance(error, IsADirectoryError) else "open"
        raise StartupError(f"{call} {path}: {system_errors.cause(error)}") from error


def read_private_key(path: str) -> Any:
    """Load the private key from a PEM file. Raises StartupError."""
    from kubette.component_base.crypto import private_keys

    try:
        return private_keys.load(read_pem(path).encode())
    except (ValueError, TypeError) as error:
        problem = "data does not contain a valid RSA or ECDSA private key"
        raise StartupError(f"error reading private key file {path}: {problem}") from error


def read_authorities(path: str, failure: str) -> str:
    """Return a CA bundle. Raises StartupError, which begins with `failure` if the file's content is wrong."""
    text = read_pem(path)
    try:
        certificates.parse_pem(text.encode())
    except ValueError as error:
        raise StartupError(f"{failure}: {error}") from error
    return text


def read_client_authorities(path: str, purpose: str = "client-ca-bundle") -> str:
    return read_authorities(path, f'error loading CA bundle for "{purpose}::{path}"')


def pair_problem(error: OSError, certificate: str, key: str) -> str:
    """Return what Go's crypto/tls says of two PEM texts that a context has refused."""
    if not isinstance(error, ssl.SSLError):
        return str(error)
    try:
        key_pairs.plain_pem(certificate.encode(errors="replace"), key.encode(errors="replace"))
    except ValueError as problem:
        return str(problem)
    if error.reason in ("KEY_TYPE_MISMATCH", "NO_CERTIFICATE_ASSIGNED"):
        return "tls: private key type does not match public key type"
    if error.reason == "KEY_VALUES_MISMATCH":
        return "tls: private key does not match public key"
    return tls_words.handshake_failure(error) if error.reason else "tls: failed to parse private key"


def _load_ca(context: ssl.SSLContext, ca_file: str) -> None:
    try:
        context.load_verify_locations(cafile=ca_file)
    except FileNotFoundError as error:
        raise StartupError(f"open {ca_file}: no such file or directory") from error
    except OSError as error:
        raise StartupError(f"failed to load CA bundle {ca_file}: {error}") from error


def restrict(context: ssl.SSLContext, min_version: str = "", cipher_suites: Iterable[str] = ()) -> None:
    """Apply --tls-min-version and --tls-cipher-suites, which have Go's names."""
    if min_version in ("VersionTLS10", "VersionTLS11"):
        log.warning("Versions of TLS before 1.2 are not offered", tls_min_version=min_version)
    context.minimum_version = ssl.TLSVersion.TLSv1_3 if min_version == "VersionTLS13" else ssl.TLSVersion.TLSv1_2
    if ciphers := tls_names.openssl_ciphers(cipher_suites):
        allow_only(context, ciphers)


def allow_only(context: ssl.SSLContext, openssl_ciphers: str) -> None:
    """Limit the cipher suites of TLS 1.2. If none of those named is one of them, only TLS 1.3 is left, as in Go."""
    try:
        context.set_ciphers(openssl_ciphers)
    except ssl.SSLError:
        context.minimum_version = ssl.TLSVersion.TLSv1_3


def server_context(
    cert_file: str,
    key_file: str,
    client_ca_file: str = "",
    require_client: bool = False,
    *,
    min_version: str = "",
    cipher_suites: Iterable[str] = (),
    kind: type[Context] = Context,
) -> Context:
    """Return a server's context. With `client_ca_file`, it verifies the certificates that clients send.

    The TLS version and the cipher suites have Go's names.
    """
    context = kind(ssl.PROTOCOL_TLS_SERVER)
    restrict(context, min_version, cipher_suites)
    load_files(context, cert_file, key_file)
    if client_ca_file:
        _load_ca(context, client_ca_file)
        context.verify_mode = ssl.CERT_REQUIRED if require_client else ssl.CERT_OPTIONAL
    return context


def trusting(ca_file: str = "") -> ssl.SSLContext:
    """Return a client that trusts this CA, or the system's, for a server outside the cluster. Raises OSError."""
    context = Context(ssl.PROTOCOL_TLS_CLIENT)
    context.is_for_foreign_peer = True
    if ca_file:
        context.load_verify_locations(ca_file)
    else:
        context.load_default_certs()
    return context


def client_context(
    ca_file: str = "",
    cert_file: str = "",
    key_file: str = "",
    verify: bool = True,
    ca_data: str = "",
    kind: type[Context] = Context,
) -> Context:
    """Return a client's context. `ca_data` is PEM text; without any CA the system's are used."""
    context = kind(ssl.PROTOCOL_TLS_CLIENT)
    context.minimum_version = ssl.TLSVersion.TLSv1_2
    if not verify:
        context.check_hostname = False
        context.verify_mode = ssl.CERT_NONE
    elif ca_data:
        context.load_verify_locations(cadata=ca_data)
    elif ca_file:
        _load_ca(context, ca_file)
    else:
        context.load_default_certs()
    if cert_file:
        load_files(context, cert_file, key_file)
    return context


class ReloadingPair:
    """A server context that reloads its certificate files. Call `refresh` for a new connection or from a timer.

    New handshakes use the new pair, open connections keep theirs (upstream's dynamiccertificates).
    """

    def __init__(self, context: ssl.SSLContext, cert_file: str, key_file: str) -> None:
        self._context = context
        self._cert_file = cert_file
        self._key_file = key_file
        self._stamp = self._read_stamp()

    def _read_stamp(self) -> tuple[int, int]:
        try:
            return os.stat(self._cert_file).st_mtime_ns, os.stat(self._key_file).st_mtime_ns
        except OSError:
            return 0, 0

    def refresh(self) -> bool:
        """Load the pair again if the files changed; returns whether it did.

        The old pair stays in use while the new certificate and key do not match.
        """
        stamp = self._read_stamp()
        if stamp == self._stamp or stamp == (0, 0):
            return False
        try:
            load_files(self._context, self._cert_file, self._key_file)
        except StartupError:
            return False
        self._stamp = stamp
        return True
