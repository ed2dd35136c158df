"""Checks a certificate that is already on the disk before kubeadm uses it.

Upstream has two rules. `kubeadm init` checks the signature (cmd/phases/init/certs.go). `kubeadm join` also checks the
names, unless the CA is external (phases/certs/certlist.go). Unlike upstream, we do not check the dates.
"""

import ipaddress
from collections.abc import Sequence
from pathlib import Path

from cryptography import x509
from cryptography.exceptions import InvalidSignature

from kubette.component_base import logs
from kubette.kubeadm.certificates import pki
from kubette.kubeadm.configuration.config import ConfigError

log = logs.logger(__name__)


def check(directory: Path, leaf: pki.Leaf, is_joining: bool) -> None:
    """Raise ConfigError if the certificate cannot be used."""
    path = directory / f"{leaf.stem}.crt"
    try:
        certificate, *intermediates = x509.load_pem_x509_certificates(path.read_bytes())
    except (OSError, ValueError) as error:
        raise ConfigError(f"failure loading {leaf.stem} certificate: {error}") from error
    refusal = f'failed to write or validate certificate "{leaf.stem.replace("/", "-")}"'
    if not _leads_to(pki.load_certificate(directory / f"{leaf.authority}.crt"), certificate, intermediates):
        if is_joining:
            raise ConfigError(f"{refusal}: certificate {leaf.stem} is not signed by corresponding CA")
        raise ConfigError(
            f"[certs] certificate {leaf.stem} not signed by CA certificate {leaf.authority}: "
            "x509: certificate signed by unknown authority"
        )
    mismatches = [mismatch for name in leaf.sans if (mismatch := _mismatch(certificate, name))]
    if not mismatches or pki.is_external(directory, leaf.authority):
        return
    problem = f"certificate {leaf.stem} is invalid: x509: {mismatches[0]}"
    if is_joining:
        raise ConfigError(f"{refusal}: {problem}")
    # Upstream is silent here, and its users wonder why their new name has no effect.
    log.line("W", f"[certs] WARNING: {problem}; move {path} and its key away to get a new one")


def _leads_to(root: x509.Certificate, certificate: x509.Certificate, intermediates: Sequence[x509.Certificate]) -> bool:
    if _has_issued(root, certificate):
        return True
    issuer = next((each for each in intermediates if _has_issued(each, certificate)), None)
    return issuer is not None and _leads_to(root, issuer, [each for each in intermediates if each != issuer])


def _has_issued(issuer: x509.Certificate, certificate: x509.Certificate) -> bool:
    try:
        certificate.verify_directly_issued_by(issuer)
    except (InvalidSignature, TypeError, ValueError):
        return False
    return True


def _mismatch(certificate: x509.Certificate, wanted: str) -> str:
    """Return why the certificate is not valid for a name or an address, or "" if it is."""
    try:
        alternatives = certificate.extensions.get_extension_for_class(x509.SubjectAlternativeName).value
    except x509.ExtensionNotFound:
        alternatives = None
    try:
        accepted = {str(ipaddress.ip_address(wanted))}
        names = [str(address) for address in alternatives.get_values_for_type(x509.IPAddress)] if alternatives else []
        without_names = f"cannot validate certificate for {wanted} because it doesn't contain any IP SANs"
    except ValueError:
        accepted = {wanted.lower(), f"*.{wanted.lower().partition('.')[2]}"}
        names = alternatives.get_values_for_type(x509.DNSName) if alternatives else []
        without_names = f"certificate is not valid for any names, but wanted to match {wanted}"
    if any(name.lower() in accepted for name in names):
        return ""
    return f"certificate is valid for {', '.join(names)}, not {wanted}" if names else without_names
