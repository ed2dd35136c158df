"""Pure: decides whether a certificate is for a host (Go: Certificate.VerifyHostname)."""

import re
import string

from kubette.component_base.crypto.go_x509 import names
from kubette.component_base.crypto.go_x509.certificates import Certificate
from kubette.stdx import go_addresses

_LOWER_CASE = str.maketrans(string.ascii_uppercase, string.ascii_lowercase)
_LABELS = r"\w[\w-]*(\.\w[\w-]*)*"
_HOST = re.compile(rf"{_LABELS}\.?", re.ASCII)
_PATTERN = re.compile(rf"(\*\.)?{_LABELS}", re.ASCII)
_SHOWN_MAX = 99


def mismatch(certificate: Certificate, host: str) -> str:
    """Return why a certificate is not for a name or an address, or an empty string if it is."""
    alternatives = certificate.extensions.alternatives
    unbracketed = host[1:-1] if host.startswith("[") and host.endswith("]") else host
    address = go_addresses.ip_or_none(unbracketed)
    if address is None:
        if any(_is_for(name, host) for name in alternatives.dns):
            return ""
        return _legacy(certificate, host) or _other_names(alternatives.dns, host)
    if address.packed in map(names.unmapped, alternatives.addresses):
        return ""
    return _legacy(certificate, unbracketed) or _other_addresses(alternatives.addresses, unbracketed)


def _is_for(name: str, host: str) -> bool:
    if _HOST.fullmatch(host) and _PATTERN.fullmatch(name):
        return _matches(name, host)
    # An unusual name has no wildcard, and must be spelled alike.
    return name not in ("", ".") and name.translate(_LOWER_CASE) == host.translate(_LOWER_CASE)


def _matches(pattern: str, host: str) -> bool:
    """Compare two names label by label. A first label of `*` stands for any one label."""
    first, *others = pattern.translate(_LOWER_CASE).split(".")
    labels = host.removesuffix(".").translate(_LOWER_CASE).split(".")
    return bool(pattern) and others == labels[1:] and first in ("*", labels[0])


def _legacy(certificate: Certificate, host: str) -> str:
    if certificate.extensions.encoded_alternatives is None and _matches(certificate.subject.common_name, host):
        return "x509: certificate relies on legacy Common Name field, use SANs instead"
    return ""


def _other_names(valid: tuple[str, ...], host: str) -> str:
    if len(valid) > _SHOWN_MAX:
        return f"x509: certificate is valid for {len(valid)} names, but none matched {host}"
    if listed := ", ".join(valid):
        return f"x509: certificate is valid for {listed}, not {host}"
    return f"x509: certificate is not valid for any names, but wanted to match {host}"


def _other_addresses(valid: tuple[bytes, ...], host: str) -> str:
    if not valid:
        return f"x509: cannot validate certificate for {host} because it doesn't contain any IP SANs"
    if len(valid) > _SHOWN_MAX:
        return f"x509: certificate is valid for {len(valid)} IP SANs, but none matched {host}"
    return f"x509: certificate is valid for {', '.join(map(names.address_text, valid))}, not {host}"
