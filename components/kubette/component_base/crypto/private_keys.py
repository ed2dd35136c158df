"""Private keys as they are read from files.

OpenSSL tests the primes of an RSA key each time the key is read, which takes longer than everything else that is done
with the key at startup. Go's crypto/rsa only checks that the numbers fit together. We check that too, by making a
signature and verifying it with the public key.
"""

import contextlib
from typing import TYPE_CHECKING

from kubette.component_base.crypto import key_pairs
from kubette.component_base.crypto.go_x509 import certificates
from kubette.stdx import go_pem

if TYPE_CHECKING:
    from cryptography.hazmat.primitives.asymmetric.types import PrivateKeyTypes, PublicKeyTypes

_PROBE = b"does this key sign?"


def load(pem: bytes) -> "PrivateKeyTypes":
    """Return the first usable key of a PEM text (client-go: ParsePrivateKeyPEM). Raises ValueError if there is none."""
    for block in go_pem.blocks(pem):
        labelled = key_pairs.labelled_key(block)
        if labelled and labelled.type == block.type:
            with contextlib.suppress(ValueError):
                return from_der(block.content)
    raise ValueError("data does not contain a valid RSA or ECDSA private key")


def public_key_in(block: go_pem.Block) -> "PublicKeyTypes":
    """Return the public key of a private key, a certificate or a public key, whatever its label. Raises ValueError."""
    from cryptography.exceptions import UnsupportedAlgorithm
    from cryptography.hazmat.primitives import serialization

    with contextlib.suppress(ValueError):
        return from_der(block.content).public_key()
    key_info = block.content
    with contextlib.suppress(ValueError):
        key_info = certificates.parse(block.content).key_info
    try:
        return serialization.load_der_public_key(key_info)
    except UnsupportedAlgorithm as error:
        raise ValueError(str(error)) from error


def from_der(encoded: bytes) -> "PrivateKeyTypes":
    """Parse a key. Raises ValueError if it is malformed, has a password or makes wrong signatures."""
    from cryptography.exceptions import InvalidSignature, UnsupportedAlgorithm
    from cryptography.hazmat.primitives import hashes, serialization
    from cryptography.hazmat.primitives.asymmetric import padding, rsa

    try:
        key = serialization.load_der_private_key(encoded, None, unsafe_skip_rsa_key_validation=True)
    except (TypeError, UnsupportedAlgorithm) as error:  # A TypeError means that it is encrypted.
        raise ValueError(str(error)) from error
    if isinstance(key, rsa.RSAPrivateKey):
        scheme = padding.PKCS1v15()
        digest = hashes.SHA256()
        try:
            key.public_key().verify(key.sign(_PROBE, scheme, digest), _PROBE, scheme, digest)
        except InvalidSignature:
            raise ValueError("Invalid private key") from None
    return key
