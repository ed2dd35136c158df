"""Pure: reads the `spec.request` of a CertificateSigningRequest (upstream: ParseCSR)."""

import base64
import re
from typing import TYPE_CHECKING, NamedTuple

if TYPE_CHECKING:
    from cryptography import x509

PEM = re.compile(rb"-----BEGIN ([^-\n]*)-----[ \t]*\r?\n(.*?)-----END \1-----", re.DOTALL)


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


def parse_request(request: str) -> "x509.CertificateSigningRequest":
    """Parse the first PEM block. Text around the block is allowed. Raises ValueError."""
    block = PEM.search(base64.b64decode(request))
    if block is None or block[1] != b"CERTIFICATE REQUEST":
        raise ValueError("PEM block type must be CERTIFICATE REQUEST")
    from cryptography import x509

    return x509.load_pem_x509_csr(block[0] + b"\n")
