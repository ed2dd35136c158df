"""Private keys as they are read from files.

OpenSSL tests the primes of an RSA key each time the key is read, which takes longer than everything else that is done
with the key at startup. Go's crypto/rsa only checks that the numbers fit together. We check that too, by making a
signature and verifying it with the public key.
"""

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from cryptography.hazmat.primitives.asymmetric.types import PrivateKeyTypes

_PROBE = b"does this key sign?"


def load(pem: bytes) -> "PrivateKeyTypes":
    """Parse a key in PEM. Raises ValueError if it is malformed, has a password or makes wrong signatures."""
    from cryptography.exceptions import InvalidSignature
    from cryptography.hazmat.primitives import hashes, serialization
    from cryptography.hazmat.primitives.asymmetric import padding, rsa

    try:
        key = serialization.load_pem_private_key(pem, None, unsafe_skip_rsa_key_validation=True)
    except TypeError as error:
        raise ValueError(str(error)) from error  # it is encrypted
    if isinstance(key, rsa.RSAPrivateKey):
        scheme = padding.PKCS1v15()
        digest = hashes.SHA256()
        try:
            key.public_key().verify(key.sign(_PROBE, scheme, digest), _PROBE, scheme, digest)
        except InvalidSignature:
            raise ValueError("Invalid private key") from None
    return key
