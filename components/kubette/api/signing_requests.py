"""Pure: reads the `spec.request` of a CertificateSigningRequest (upstream: ParseCSR)."""

import base64
from typing import TYPE_CHECKING, NamedTuple

from kubette.api.changes import Change
from kubette.stdx import go_pem

if TYPE_CHECKING:
    from cryptography import x509

# These are the built-in signers.
KUBE_APISERVER_CLIENT = "kubernetes.io/kube-apiserver-client"
KUBE_APISERVER_CLIENT_KUBELET = "kubernetes.io/kube-apiserver-client-kubelet"
KUBELET_SERVING = "kubernetes.io/kubelet-serving"
LEGACY_UNKNOWN = "kubernetes.io/legacy-unknown"

KNOWS_ML_DSA = Change(38)  # It is the first release that is built with Go 1.27.
_ML_DSA_OIDS = ("2.16.840.1.101.3.4.3.17", "2.16.840.1.101.3.4.3.18", "2.16.840.1.101.3.4.3.19")


class Subject(NamedTuple):
    common_name: str
    organizations: list[str]


def subject_of(request: str) -> Subject:
    """Return the identity that a `spec.request` asks for. Raises ValueError."""
    from cryptography.x509.oid import NameOID

    subject = parse_request(request).subject
    common_names = [str(one.value) for one in subject.get_attributes_for_oid(NameOID.COMMON_NAME)]
    organizations = [str(one.value) for one in subject.get_attributes_for_oid(NameOID.ORGANIZATION_NAME)]
    # Go takes the last of several common names.
    return Subject(common_names[-1] if common_names else "", organizations)


def has_ml_dsa_key(request: "x509.CertificateSigningRequest") -> bool:
    algorithm = request.public_key_algorithm_oid  # type: ignore[attr-defined]  # The library's stubs lack it.
    return algorithm.dotted_string in _ML_DSA_OIDS


def parse_request(request: str) -> "x509.CertificateSigningRequest":
    """Parse a `spec.request`. Raises ValueError."""
    return parse_pem(base64.b64decode(request))


def parse_pem(pem: bytes) -> "x509.CertificateSigningRequest":
    """Parse the first PEM block. Text around the block is allowed. Raises ValueError."""
    block = next(go_pem.blocks(pem), None)
    if block is None or block.type != "CERTIFICATE REQUEST":
        raise ValueError("PEM block type must be CERTIFICATE REQUEST")
    from cryptography import x509

    return x509.load_der_x509_csr(block.content)
