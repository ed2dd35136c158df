"""Generates private keys, by the names that kubeadm and the kubelet have for their algorithms."""

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from cryptography.hazmat.primitives import hashes
    from cryptography.hazmat.primitives.asymmetric.types import CertificateIssuerPrivateKeyTypes as Key


def generate(algorithm: str) -> "Key":
    """Return a key of an algorithm such as RSA-3072, ECDSA-P256, ED25519 or ML-DSA-65."""
    from cryptography.hazmat.primitives.asymmetric import ec, ed25519, mldsa, rsa

    family, _, size = algorithm.rpartition("-")
    key: Key
    if family == "RSA":
        key = rsa.generate_private_key(65537, int(size))
    elif family == "ECDSA":
        key = ec.generate_private_key(getattr(ec, f"SEC{size}R1")())
    elif family == "ML-DSA":
        key = getattr(mldsa, f"MLDSA{size}PrivateKey").generate()
    else:
        key = ed25519.Ed25519PrivateKey.generate()
    return key


def digest_for(key: "Key") -> "hashes.SHA256 | hashes.SHA384 | hashes.SHA512 | None":
    """Return the digest with which Go signs a certificate or a request. The newer algorithms have their own."""
    from cryptography.hazmat.primitives import hashes
    from cryptography.hazmat.primitives.asymmetric import ec, rsa

    if isinstance(key, ec.EllipticCurvePrivateKey) and key.key_size > 256:
        return hashes.SHA384() if key.key_size == 384 else hashes.SHA512()
    return hashes.SHA256() if isinstance(key, rsa.RSAPrivateKey | ec.EllipticCurvePrivateKey) else None
