"""Generates the private key of a `podCertificate`, and the request that proves its possession."""

import base64

from kubette.kubelet.volumes.payloads import VolumeError


def generate(key_type: str) -> tuple[str, str]:
    """Return a PKCS #8 key in PEM, and an empty PKCS #10 request in base64. Raises VolumeError."""
    from cryptography import x509
    from cryptography.hazmat.primitives import hashes
    from cryptography.hazmat.primitives.asymmetric import ec, ed25519, rsa
    from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat

    curves = {"ECDSAP256": ec.SECP256R1(), "ECDSAP384": ec.SECP384R1(), "ECDSAP521": ec.SECP521R1()}
    key: rsa.RSAPrivateKey | ec.EllipticCurvePrivateKey | ed25519.Ed25519PrivateKey
    if key_type in ("RSA3072", "RSA4096"):
        key = rsa.generate_private_key(65537, int(key_type.removeprefix("RSA")))
    elif key_type in curves:
        key = ec.generate_private_key(curves[key_type])
    elif key_type == "ED25519":
        key = ed25519.Ed25519PrivateKey.generate()
    else:
        raise VolumeError(f'while generating keypair: unknown key type "{key_type}"')
    digest = None if key_type == "ED25519" else hashes.SHA256()
    request = x509.CertificateSigningRequestBuilder(x509.Name([])).sign(key, digest)
    pem = key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption())
    return pem.decode(), base64.b64encode(request.public_bytes(Encoding.DER)).decode()
