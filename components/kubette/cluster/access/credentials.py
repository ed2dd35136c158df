"""Pure: whether a kubeconfig and an API server would accept each other, judged by their certificates alone."""

import base64
from typing import TYPE_CHECKING, Any

from kubette.component_base.crypto.go_x509 import certificates, chains, host_names
from kubette.component_base.crypto.go_x509.certificates import Certificate

if TYPE_CHECKING:
    from cryptography import x509


def work(config: dict[str, Any], serving_pem: str, client_authorities_pem: str, now: float) -> bool:
    """Return whether each side's certificate comes from a CA that the other side trusts. `now` is Unix time."""
    trusted = _embedded(config["clusters"][0]["cluster"].get("certificate-authority-data"))
    client = _embedded(config["users"][0]["user"].get("client-certificate-data"))
    serving = certificates.readable_in(serving_pem.encode())
    if not client or not serving:
        return False
    client_authorities = certificates.readable_in(client_authorities_pem.encode())
    # No kubeconfig can help if the server's own certificate is out of date, so that does not count against one.
    in_its_time = min(max(now, serving[0].not_before), serving[0].not_after)
    try:
        chains.verify(serving, chains.Pool(trusted), in_its_time)
        chains.verify(client, chains.Pool(client_authorities), now, chains.CLIENT_AUTH)
    except chains.Untrusted:
        return False
    return True


def lacks_address(serving_pem: str, address: str) -> bool:
    """Return whether a client that connects to the address would refuse this certificate for its names."""
    chain = certificates.readable_in(serving_pem.encode())
    return bool(chain and host_names.mismatch(chain[0], address))


def is_issued_by(certificate: "x509.Certificate", authority: "x509.Certificate") -> bool:
    """Return whether one certificate has signed another, whatever their dates."""
    from cryptography.hazmat.primitives.serialization import Encoding

    try:
        child, issuer = (certificates.parse(each.public_bytes(Encoding.DER)) for each in (certificate, authority))
    except ValueError:
        return False
    return chains.has_signed(issuer, child)


def _embedded(data: object) -> list[Certificate]:
    try:
        return certificates.readable_in(base64.b64decode(str(data or "")))
    except ValueError:
        return []
