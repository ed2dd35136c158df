"""Pure: whether a kubeconfig and an API server would accept each other, judged by their certificates alone."""

import base64
import ipaddress
from collections.abc import Sequence
from typing import Any

from cryptography import x509
from cryptography.exceptions import InvalidSignature, UnsupportedAlgorithm


def work(config: dict[str, Any], serving_pem: str, client_authorities_pem: str, now: float) -> bool:
    """Return whether each side's certificate comes from a CA that the other side trusts. `now` is Unix time."""
    trusted = _embedded(config["clusters"][0]["cluster"].get("certificate-authority-data"))
    client = _embedded(config["users"][0]["user"].get("client-certificate-data"))
    if not client or client[0].not_valid_after_utc.timestamp() < now:
        return False
    is_server_trusted = _is_chained(_parsed(serving_pem.encode()), trusted)
    return is_server_trusted and _is_chained(client, _parsed(client_authorities_pem.encode()))


def lacks_address(serving_pem: str, address: str) -> bool:
    """Return whether a client that connects to the address would refuse this certificate for its names."""
    chain = _parsed(serving_pem.encode())
    if not chain:
        return False
    try:
        names = chain[0].extensions.get_extension_for_class(x509.SubjectAlternativeName).value
    except (x509.ExtensionNotFound, ValueError):
        return True
    return ipaddress.ip_address(address) not in names.get_values_for_type(x509.IPAddress)


def is_issued_by(certificate: x509.Certificate, authority: x509.Certificate) -> bool:
    try:
        certificate.verify_directly_issued_by(authority)
    except (InvalidSignature, UnsupportedAlgorithm, ValueError, TypeError):
        return False
    return True


def _is_chained(chain: Sequence[x509.Certificate], authorities: Sequence[x509.Certificate]) -> bool:
    """Return whether a trusted CA has signed any certificate of the chain, which may include intermediate CAs."""
    return any(is_issued_by(certificate, authority) for certificate in chain for authority in authorities)


def _embedded(data: object) -> list[x509.Certificate]:
    try:
        return _parsed(base64.b64decode(str(data or "")))
    except ValueError:
        return []


def _parsed(pem: bytes) -> list[x509.Certificate]:
    try:
        return x509.load_pem_x509_certificates(pem)
    except ValueError:
        return []
