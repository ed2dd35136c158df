"""Pure: checks the name, the addresses and the revocation of the other end's certificate.

Counterpart of upstream's TLS listener. Certificates are the dicts of `SSLObject.getpeercert`.
"""

import ipaddress
from collections.abc import Collection, Iterable, Mapping
from typing import Any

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


def refusal(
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


def is_among(names: Iterable[str], found: Iterable[str]) -> bool:
    """Return whether a name from a reverse lookup matches one of a certificate's DNS names. As in upstream's check,
    `*.example` matches every name that ends in `.example`.
    """
    own = list(names)
    endings = tuple(name[1:] for name in own if name.startswith("*."))
    without_final_dot = [each.removesuffix(".") for each in found]
    return any(name in own or name.endswith(endings) for name in without_final_dot)


def address_verdict(certificate: Certificate, remote: str) -> bool | None:
    """Return whether a peer's address matches its certificate, or None if that needs a DNS lookup."""
    addresses = _alternatives(certificate, "IP Address")
    names = dns_names(certificate)
    if not addresses and not names:
        return True
    if addresses and names_host(certificate, remote):
        return True
    return None if names else False
