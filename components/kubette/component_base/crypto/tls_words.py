"""Why a TLS handshake failed, in the words of Go's crypto/tls and crypto/x509."""

import ssl
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from kubette.component_base.crypto.go_x509 import chains

# These are OpenSSL's reasons. An alert is an error that the peer has sent to us.
_HANDSHAKE_FAILURES = {
    "PEER_DID_NOT_RETURN_A_CERTIFICATE": "tls: client didn't provide a certificate",
    "HTTP_REQUEST": "tls: first record does not look like a TLS handshake",
    "HTTPS_PROXY_REQUEST": "tls: first record does not look like a TLS handshake",
    "WRONG_VERSION_NUMBER": "tls: first record does not look like a TLS handshake",
    "UNSUPPORTED_PROTOCOL": "tls: client offered only unsupported versions",
    "NO_SHARED_CIPHER": "tls: no cipher suite supported by both client and server",
    "TLSV1_ALERT_UNKNOWN_CA": "remote error: tls: unknown certificate authority",
    "TLSV1_ALERT_INTERNAL_ERROR": "remote error: tls: internal error",
    "TLSV1_ALERT_PROTOCOL_VERSION": "remote error: tls: protocol version not supported",
    "TLSV13_ALERT_CERTIFICATE_REQUIRED": "remote error: tls: certificate required",
    "SSLV3_ALERT_HANDSHAKE_FAILURE": "remote error: tls: handshake failure",
    "SSLV3_ALERT_BAD_CERTIFICATE": "remote error: tls: bad certificate",
    "SSLV3_ALERT_CERTIFICATE_EXPIRED": "remote error: tls: expired certificate",
    "SSLV3_ALERT_CERTIFICATE_UNKNOWN": "remote error: tls: unknown certificate",
}
# OpenSSL chooses the alert for a refused certificate by one of these X509_V_ERR codes.
_EXPIRED = 10
_UNKNOWN_CA = 20
BAD_CERTIFICATE = 28
_ALERTS = {
    _EXPIRED: "SSLV3_ALERT_CERTIFICATE_EXPIRED",
    _UNKNOWN_CA: "TLSV1_ALERT_UNKNOWN_CA",
    BAD_CERTIFICATE: "SSLV3_ALERT_BAD_CERTIFICATE",
}
_UNVERIFIED = "tls: failed to verify certificate: "


class Refused(ssl.SSLCertVerificationError):
    """We have refused the other end's certificates. The text is Go's."""

    def __init__(self, text: str, code: int = BAD_CERTIFICATE) -> None:
        super().__init__(ssl.SSL_ERROR_SSL, text)
        self.verify_code = code
        self.verify_message = text.removeprefix(f"{_UNVERIFIED}x509: ")
        self.reason = "CERTIFICATE_VERIFY_FAILED"


def untrusted(error: "chains.Untrusted", is_client: bool) -> Refused:
    """Return the failure of a handshake with such a peer. Go's servers tell a client the cause, but not vice versa."""
    from kubette.component_base.crypto.go_x509.chains import Cause  # A program without TLS need not import this.

    codes = {Cause.OUT_OF_DATE: _EXPIRED, Cause.UNKNOWN_AUTHORITY: _UNKNOWN_CA} if is_client else {}
    return Refused(f"{_UNVERIFIED}{error}", codes.get(error.cause, BAD_CERTIFICATE))


def alert_for(refused: Refused) -> str:
    """Return the error that the other end gets."""
    return _HANDSHAKE_FAILURES[_ALERTS[refused.verify_code]]


def handshake_failure(error: ssl.SSLError) -> str:
    """Return why a handshake failed."""
    if isinstance(error, Refused):
        return str(error)
    if isinstance(error, ssl.SSLCertVerificationError):  # This is from a context that is not ours.
        return f"{_UNVERIFIED}x509: {error.verify_message}"
    reason = getattr(error, "reason", None) or str(error)
    return _HANDSHAKE_FAILURES.get(reason, f"tls: {reason.lower().replace('_', ' ')}")
