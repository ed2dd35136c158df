"""Why a TLS handshake failed, in the words of Go's crypto/tls and crypto/x509."""

import ssl
import time

# OpenSSL's reasons. An alert is what the other side said of us.
_HANDSHAKE_FAILURES = {
    "PEER_DID_NOT_RETURN_A_CERTIFICATE": "tls: client didn't provide a certificate",
    "HTTP_REQUEST": "tls: first record does not look like a TLS handshake",
    "HTTPS_PROXY_REQUEST": "tls: first record does not look like a TLS handshake",
    "WRONG_VERSION_NUMBER": "tls: first record does not look like a TLS handshake",
    "UNSUPPORTED_PROTOCOL": "tls: client offered only unsupported versions",
    "NO_SHARED_CIPHER": "tls: no cipher suite supported by both client and server",
    "TLSV1_ALERT_UNKNOWN_CA": "remote error: tls: unknown certificate authority",
    "SSLV3_ALERT_BAD_CERTIFICATE": "remote error: tls: bad certificate",
    "SSLV3_ALERT_CERTIFICATE_EXPIRED": "remote error: tls: expired certificate",
    "SSLV3_ALERT_CERTIFICATE_UNKNOWN": "remote error: tls: unknown certificate",
}
_NOT_OPENSSLS = -1
# X509_V_ERR_… of the other side's certificate.
_VERIFY_FAILURES = {
    2: "x509: certificate signed by unknown authority",
    9: "x509: certificate has expired or is not yet valid",
    10: "x509: certificate has expired or is not yet valid",
    18: "x509: certificate signed by unknown authority",
    19: "x509: certificate signed by unknown authority",
    20: "x509: certificate signed by unknown authority",
    21: "x509: certificate signed by unknown authority",
    26: "x509: certificate specifies an incompatible key usage",
}


def out_of_date(now: float, begin: float, end: float) -> ssl.SSLCertVerificationError:
    """Return the refusal of a certificate that holds from `begin` to `end`."""
    side, limit = ("before", begin) if now < begin else ("after", end)
    current = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(now))
    passed = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(limit))
    text = f"certificate has expired or is not yet valid: current time {current} is {side} {passed}"
    error = ssl.SSLCertVerificationError(ssl.SSL_ERROR_SSL, text)
    error.verify_code = _NOT_OPENSSLS
    error.verify_message = text
    error.reason = "CERTIFICATE_VERIFY_FAILED"
    return error


def handshake_failure(error: ssl.SSLError) -> str:
    """Return why a handshake failed."""
    if isinstance(error, ssl.SSLCertVerificationError):
        return "tls: failed to verify certificate: " + _VERIFY_FAILURES.get(
            error.verify_code, f"x509: {error.verify_message}"
        )
    reason = error.reason or str(error)
    return _HANDSHAKE_FAILURES.get(reason, f"tls: {reason.lower().replace('_', ' ')}")
