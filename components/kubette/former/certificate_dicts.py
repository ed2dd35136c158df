"""Retired code that judged certificates in the form that `getpeercert` gives, and worded OpenSSL's verdicts."""

import ipaddress
import re
import ssl
import time
from collections.abc import Collection, Iterable, Mapping
from typing import Any

from kubette.kubelet.serving.authorization import User

PEM = re.compile(rb"-----BEGIN ([^-\n]*)-----[ \t]*\r?\n(.*?)-----END \1-----", re.DOTALL)
_NOT_OPENSSLS = -1
UNKNOWN_AUTHORITY = "x509: certificate signed by unknown authority"
OUT_OF_DATE_CODES = (9, 10)
WRONG_NAME_CODES = (62, 64)
# X509_V_ERR_… of the other side's certificate.
_VERIFY_FAILURES = {
    2: UNKNOWN_AUTHORITY,
    7: UNKNOWN_AUTHORITY,
    9: "x509: certificate has expired or is not yet valid",
    10: "x509: certificate has expired or is not yet valid",
    18: UNKNOWN_AUTHORITY,
    19: UNKNOWN_AUTHORITY,
    20: UNKNOWN_AUTHORITY,
    21: UNKNOWN_AUTHORITY,
    26: "x509: certificate specifies an incompatible key usage",
}


def out_of_date(now: float, begin: float, end: float) -> ssl.SSLCertVerificationError:
    """Return the error message for a certificate that is valid only from `begin` to `end`."""
    side, limit = ("before", begin) if now < begin else ("after", end)
    current = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(now))
    passed = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(limit))
    return refusal(f"certificate has expired or is not yet valid: current time {current} is {side} {passed}")


def refusal(text: str) -> ssl.SSLCertVerificationError:
    """Return the error for a certificate that fails one of our own checks."""
    error = ssl.SSLCertVerificationError(ssl.SSL_ERROR_SSL, text)
    error.verify_code = _NOT_OPENSSLS
    error.verify_message = text
    error.reason = "CERTIFICATE_VERIFY_FAILED"
    return error


def _is_address(name: str) -> bool:
    return ":" in name or name.replace(".", "").isdecimal()


def _names_like(certificate: Mapping[str, Any], wanted: str) -> list[str]:
    """Return the certificate's addresses if an address is wanted, and otherwise its DNS names."""
    alternatives = certificate.get("subjectAltName", ())
    if not _is_address(wanted):
        return [name for kind, name in alternatives if kind == "DNS"]
    addresses = [name for kind, name in alternatives if kind == "IP Address" and name != "<invalid>"]
    return [str(ipaddress.ip_address(address)) for address in addresses]


def has_name(certificate: Mapping[str, Any], wanted: str) -> bool:
    """Return whether a certificate is for this host. That only chooses the words for one that is refused anyway."""
    host = wanted.lower().removesuffix(".")
    patterns = (host, f"*.{host.partition('.')[2]}")
    return any(name.lower() in patterns for name in _names_like(certificate, wanted))


def wrong_name(certificate: Mapping[str, Any], wanted: str) -> str:
    """Say which names a certificate has instead of the wanted one. It has the form that `getpeercert` gives."""
    alternatives = certificate.get("subjectAltName", ())
    names = _names_like(certificate, wanted)
    if names:
        return f"certificate is valid for {', '.join(names)}, not {wanted}"
    if _is_address(wanted):
        return f"cannot validate certificate for {wanted} because it doesn't contain any IP SANs"
    if not alternatives and (("commonName", wanted),) in certificate.get("subject", ()):
        return "certificate relies on legacy Common Name field, use SANs instead"
    return f"certificate is not valid for any names, but wanted to match {wanted}"


def verify_failure(code: int) -> str:
    return _VERIFY_FAILURES.get(code, f"x509: certificate is not valid (OpenSSL's error {code})")


Certificate = Mapping[str, Any]


def common_name(certificate: Certificate) -> str:
    """Return the certificate's common name, or an empty string."""
    return next((value for name in certificate.get("subject", ()) for key, value in name if key == "commonName"), "")


def _alternatives(certificate: Certificate, kind: str) -> list[str]:
    return [value for key, value in certificate.get("subjectAltName", ()) if key == kind]


def dns_names(certificate: Certificate) -> list[str]:
    return _alternatives(certificate, "DNS")


def _address(text: str) -> ipaddress.IPv4Address | ipaddress.IPv6Address | None:
    try:
        return ipaddress.ip_address(text)
    except ValueError:
        return None


def names_host(certificate: Certificate, host: str) -> bool:
    """Return whether the certificate is valid for this host name or address (Go's VerifyHostname)."""
    address = _address(host)
    if address is not None:
        return any(_address(each) == address for each in _alternatives(certificate, "IP Address"))
    labels = host.lower().rstrip(".").split(".")
    return any(_matches(each.lower().rstrip(".").split("."), labels) for each in dns_names(certificate))


def _matches(pattern: list[str], labels: list[str]) -> bool:
    return len(pattern) == len(labels) and pattern[1:] == labels[1:] and pattern[0] in ("*", labels[0])


def identity_refusal(
    certificate: Certificate,
    sent: Iterable[int],
    cns: Collection[str],
    hostnames: Iterable[str],
    revoked: Collection[int],
) -> str:
    """Return why this certificate is rejected, or an empty string if it is accepted.

    `sent` holds the serial numbers of the presented chain: the certificate's own and those of its issuers.
    """
    for serial in sent:
        if serial in revoked:
            return f"transport: certificate serial {serial.to_bytes((serial.bit_length() + 7) // 8).hex()} revoked"
    if cns and common_name(certificate) not in cns:
        return "client certificate authentication failed"
    allowed = list(hostnames)
    if allowed and not any(names_host(certificate, each) for each in allowed):
        return "client certificate authentication failed"
    return ""


def address_verdict(certificate: Certificate, remote: str) -> bool | None:
    """Return whether a peer's address matches its certificate, or None if that needs a DNS lookup."""
    addresses = _alternatives(certificate, "IP Address")
    names = dns_names(certificate)
    if not addresses and not names:
        return True
    if addresses and names_host(certificate, remote):
        return True
    return None if names else False


def user_of_certificate(certificate: Mapping[str, Iterable[Iterable[tuple[str, str]]]]) -> User:
    """Return the user from the common name and organizations of a verified client certificate (ssl's getpeercert)."""
    name = ""
    groups = []
    for part in certificate.get("subject") or ():
        for field, value in part:
            if field == "commonName":
                name = value
            elif field == "organizationName":
                groups.append(value)
    if name != "system:anonymous" and not {"system:authenticated", "system:unauthenticated"} & set(groups):
        groups.append("system:authenticated")
    return User(name, "", tuple(groups))
