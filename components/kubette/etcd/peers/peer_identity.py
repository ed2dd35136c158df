"""Pure: checks the name, the addresses and the revocation of the other end's certificate.

Counterpart of upstream's TLS listener.
"""

from collections.abc import Collection, Iterable

from kubette.component_base.crypto.go_x509 import host_names
from kubette.component_base.crypto.go_x509.certificates import Certificate


def is_allowed(certificate: Certificate, cns: Collection[str], hostnames: Collection[str]) -> bool:
    """Return whether a certificate has one of the common names, and is for one of the hosts. No list means any."""
    if cns and certificate.subject.common_name not in cns:
        return False
    return not hostnames or any(not host_names.mismatch(certificate, host) for host in hostnames)


def revocation(sent: Iterable[Certificate], revoked: Collection[int]) -> str:
    """Return the error for the first certificate that is revoked, or an empty string if none is."""
    for serial in (certificate.serial for certificate in sent):
        if serial in revoked:
            return f"transport: certificate serial {serial.to_bytes((serial.bit_length() + 7) // 8).hex()} revoked"
    return ""


def is_among(names: Iterable[str], found: Iterable[str]) -> bool:
    """Return whether a name from a reverse lookup matches one of a certificate's DNS names. As in upstream's check,
    `*.example` matches every name that ends in `.example`.
    """
    own = list(names)
    endings = tuple(name[1:] for name in own if name.startswith("*."))
    without_final_dot = [each.removesuffix(".") for each in found]
    return any(name in own or name.endswith(endings) for name in without_final_dot)


def is_from(certificate: Certificate, remote: str) -> bool | None:
    """Return whether a peer's address matches its certificate, or None if that needs a DNS lookup."""
    alternatives = certificate.extensions.alternatives
    if not alternatives.addresses and not alternatives.dns:
        return True
    if alternatives.addresses and not host_names.mismatch(certificate, remote):
        return True
    return None if alternatives.dns else False
