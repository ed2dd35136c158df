"""Generates the private key of a `podCertificate`, and the request that proves its possession."""

import base64

from kubette.api import pod_certificates
from kubette.component_base.crypto import new_keys
from kubette.kubelet.volumes.payloads import VolumeError


def generate(key_type: str) -> tuple[str, str]:
    """Return a PKCS #8 key in PEM, and an empty PKCS #10 request in base64. Raises VolumeError."""
    from cryptography import x509
    from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat

    if key_type not in pod_certificates.KEY_TYPES:
        raise VolumeError(f'while generating keypair: unknown key type "{key_type}"')
    key = new_keys.generate(pod_certificates.KEY_TYPES[key_type])
    request = x509.CertificateSigningRequestBuilder(x509.Name([])).sign(key, new_keys.digest_for(key))
    pem = key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption())
    return pem.decode(), base64.b64encode(request.public_bytes(Encoding.DER)).decode()
