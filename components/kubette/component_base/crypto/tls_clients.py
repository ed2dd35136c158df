"""Lets a server finish the handshake with a client whose certificate it refuses, as Kubernetes' servers do.

Such a client gets 401, and the server logs why. OpenSSL still verifies the certificate. The connection hides a refused
one from `getpeercert`, so code that does not know of this module sees a client without a certificate.
"""

import hashlib
import ssl
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

from kubette.component_base.crypto import tls, tls_words

VERIFIED_MAX = 1 << 16


@dataclass(frozen=True, slots=True)
class Refusal:
    der: bytes
    reason: str

    def __str__(self) -> str:
        """Name the certificate as upstream's x509 authenticator does."""
        from cryptography import x509

        try:
            certificate = x509.load_der_x509_certificate(self.der)
            extensions = {type(each.value): each.value for each in certificate.extensions}
        except (ValueError, x509.DuplicateExtension, x509.UnsupportedGeneralNameType, x509.InvalidVersion):
            return self.reason

        def key_id(kind: type) -> str:
            return (getattr(extensions.get(kind), "key_identifier", None) or b"").hex(":").upper()

        keys = f"SKID={key_id(x509.SubjectKeyIdentifier)}, AKID={key_id(x509.AuthorityKeyIdentifier)}"
        return f"verifying certificate SN={certificate.serial_number}, {keys} failed: {self.reason}"


def refusal_of(connection: ssl.SSLObject | None) -> Refusal | None:
    return connection.refusal if isinstance(connection, _Connection) else None


class _Connection(tls.Connection):
    refusal: Refusal | None = None
    error_code = 0

    def do_handshake(self) -> None:
        context = self.context
        assert isinstance(context, Context), context
        context.shaking = self
        try:
            ssl.SSLObject.do_handshake(self)
        finally:
            context.shaking = None
        der = super().getpeercert(binary_form=True)
        if der and (reason := self._fault(context, der)):
            self.refusal = Refusal(der, reason)

    def _fault(self, context: "Context", der: bytes) -> str:
        digest = hashlib.sha256(der).digest()
        if self.session_reused:
            # OpenSSL verifies nothing now, and the session may be that of a refused certificate.
            return "" if digest in context.verified else tls_words.UNKNOWN_AUTHORITY
        if (self.error_code or self.judges_dates) and (out_of_date := self.date_error()):
            return f"x509: {out_of_date.verify_message}"
        if self.error_code:
            return tls_words.verify_failure(self.error_code)
        context.remember(digest)
        return ""

    def getpeercert(self, binary_form: bool = False) -> Any:
        return None if self.refusal else super().getpeercert(binary_form)


class Context(tls.Context):
    """A server's context for one event loop."""

    sslobject_class = _Connection

    def __init__(self, protocol: int) -> None:
        super().__init__(protocol)
        self.shaking: _Connection | None = None
        self.verified: dict[bytes, None] = {}  # This is a set, with the oldest first.

    def _tolerance(self) -> Callable[[int, bytes], bool]:
        return self._maybe_tolerate

    def _maybe_tolerate(self, code: int, der: bytes) -> bool:
        if tls.is_fine_for_go(tls.CLIENT_AUTH, code, der):
            return True
        if self.shaking is None:  # Nobody would look at the result, for example of a renegotiation.
            return False
        self.shaking.error_code = self.shaking.error_code or code or -1
        return True

    def remember(self, digest: bytes) -> None:
        self.verified.pop(digest, None)
        self.verified[digest] = None
        if len(self.verified) > VERIFIED_MAX:
            del self.verified[next(iter(self.verified))]
