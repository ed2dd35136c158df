"""Retired code from when OpenSSL verified certificates, and a callback forgave some of its errors."""

import ctypes
import os
import ssl
from collections.abc import Callable, Iterable, Sequence
from typing import Any

from kubette.component_base.crypto import key_pairs, tls, tls_fallback, tls_peers, tls_words
from kubette.component_base.crypto.go_x509 import certificates, chains
from kubette.former import certificate_dicts
from kubette.kernel import openssl_library
from kubette.kube_apiserver.auth import authenticators
from kubette.kube_apiserver.auth.interfaces import Unauthorized, UserInfo
from kubette.stdx import input_files, system_trust
from kubette.stdx.clock import SYSTEM_CLOCK

NO_CHECK_TIME = 0x200000  # X509_V_FLAG_NO_CHECK_TIME
VERIFIED_MAX = 1 << 16
_INVALID_PURPOSE = 26  # X509_V_ERR_INVALID_PURPOSE
_POINTER = ctypes.c_void_p
_VERIFY_CALLBACK = ctypes.CFUNCTYPE(ctypes.c_int, ctypes.c_int, _POINTER)


def is_fine_for_go(usage: str, code: int, der: bytes) -> bool:
    """Return whether Go would accept a certificate that OpenSSL has rejected for its purpose."""
    if code != _INVALID_PURPOSE:
        return False
    listed = certificates.parse(der).extensions.usages
    return not listed or usage in listed or chains.ANY_USAGE in listed


def date_error(connection: tls.Connection) -> ssl.SSLCertVerificationError | None:
    now = SYSTEM_CLOCK.wall()
    sent = connection.peer.sent if connection.peer else ()
    for certificate in sent:
        if not certificate.not_before <= now <= certificate.not_after:
            return certificate_dicts.out_of_date(now, certificate.not_before, certificate.not_after)
    return None


def remember(context: ssl.SSLContext, digest: bytes) -> None:
    """Do nothing, because the certificate of a resumed session is now judged again."""


judges_dates = property(lambda connection: True)  # Go's rules always include the dates.
shaking = property(lambda context: None)  # No callback needs to know the connection any more.
verified = property(lambda context: {})  # `remember` keeps nothing.


def subject(authority: authenticators.CertificateAuthority, der: bytes) -> UserInfo | None:
    """Return the user of a certificate that one of the CAs has issued. Raises Unauthorized if it is out of date."""
    peer = tls_peers.Peer([der], is_client=True)
    problem = authority.problem(peer)
    if problem.startswith("x509: certificate has expired"):
        raise Unauthorized(problem)
    return None if problem else authenticators.owner(peer.certificate)


def load_system_trust(context: ssl.SSLContext) -> None:
    """Make the context trust what Python knows and, as Go programs do, the system's bundle."""
    context.load_default_certs()
    if os.path.isfile(bundle := system_trust.source()) and not os.environ.get("SSL_CERT_FILE"):
        context.load_verify_locations(cafile=bundle)


def on_verify_error(
    context: ssl.SSLContext, tolerates: Callable[[int, bytes], bool], allows: Callable[[bytes], bool] | None = None
) -> object:
    """Let a handshake go on if `tolerates` says so of an X509_V_ERR code and the certificate (DER) that has it.

    With `allows`, the peer's own certificate must also pass that. Keep the result for as long as the context lives.
    """
    if (found := openssl_library.reach(context)) is None:
        return None
    library, _ = found
    library.X509_STORE_CTX_get_current_cert.restype = _POINTER

    def verify(is_good: int, address: int) -> int:
        store = _POINTER(address)
        try:
            der = openssl_library.encoded(library, library.X509_STORE_CTX_get_current_cert(store))
            if not is_good:
                return tolerates(library.X509_STORE_CTX_get_error(store), der)
            if allows is None or library.X509_STORE_CTX_get_error_depth(store) > 0 or allows(der):
                return 1
            library.X509_STORE_CTX_set_error(store, tls_words.BAD_CERTIFICATE)
            return 0
        except BaseException:  # ctypes would hand OpenSSL an undefined result.
            return 0

    callback = _VERIFY_CALLBACK(verify)
    restore_verify_callback(context, callback)
    return callback


def restore_verify_callback(context: ssl.SSLContext, callback: object) -> None:
    """Install the result of `on_verify_error` again. From Python 3.13, a change of the verify mode removes it."""
    found = openssl_library.reach(context)
    assert found is not None, callback
    library, address = found
    library.SSL_CTX_set_verify(_POINTER(address), library.SSL_CTX_get_verify_mode(_POINTER(address)), callback)


class Settings(tls_fallback.Counterpart):
    """Runs the connections of any context on pyOpenSSL. `tolerates` may forgive a certificate that Go refuses."""

    def __init__(self, tolerates: Callable[[int, bytes], bool]) -> None:
        super().__init__()
        self._tolerates = tolerates
        self._trusting = tls.Context(ssl.PROTOCOL_TLS_CLIENT)

    def load_pair(self, cert_file: str, key_file: str) -> None:
        self.pair = key_pairs.plain_pem(input_files.read(cert_file), input_files.read(key_file))

    def trust(self, file: str | None, directory: str | None, data: str | bytes | None = None) -> None:
        self._trusting.load_verify_locations(file or None, directory or None, data or None)

    def trust_defaults(self) -> None:
        self._trusting.set_default_verify_paths()

    def name_client_authorities(self, ca_files: Iterable[str]) -> None:
        self.client_authorities = b"\n".join(map(input_files.read, ca_files))

    def set_ciphers(self, ciphers: str) -> None:
        self.forget_ciphers()

    def set_protocols(self, protocols: Iterable[str]) -> None:
        self.protocols = tuple(each.encode() for each in protocols)

    def wrap_bio(self, *args: Any, **kwargs: Any) -> tls_fallback.Connection:
        return self._judged(super().wrap_bio(*args, **kwargs))

    def wrap_socket(self, *args: Any, **kwargs: Any) -> tls_fallback.Connection:
        return self._judged(super().wrap_socket(*args, **kwargs))

    def _judged(self, connection: tls_fallback.Connection) -> tls_fallback.Connection:
        def judge(encoded: Sequence[bytes]) -> tls_peers.Peer:
            peer = tls_peers.Peer(encoded, connection.server_side)
            host = connection.server_hostname if connection.context.check_hostname else None
            try:
                self._trusting.check_trust(peer, host or "")
            except tls_words.Refused as error:
                if not self._tolerates(error.verify_code, encoded[0]):
                    raise
            return peer

        handshake = tls_peers.Handshake(judge)
        step = connection.do_handshake
        vars(connection)["do_handshake"] = lambda: handshake.run(step)
        return connection
