"""Keys that are read without the tests of their primes are good keys all the same."""

import pytest
from cryptography.hazmat.primitives.asymmetric import ec, ed25519, rsa
from cryptography.hazmat.primitives.asymmetric.types import PrivateKeyTypes
from cryptography.hazmat.primitives.serialization import (
    BestAvailableEncryption,
    Encoding,
    KeySerializationEncryption,
    NoEncryption,
    PrivateFormat,
)

from kubette.component_base.crypto import private_keys


def pem(key: PrivateKeyTypes, encryption: KeySerializationEncryption | None = None) -> bytes:
    return key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, encryption or NoEncryption())


@pytest.fixture(scope="module")
def rsa_key() -> rsa.RSAPrivateKey:
    return rsa.generate_private_key(public_exponent=65537, key_size=2048)


def test_keys_of_every_kind_are_read(rsa_key: rsa.RSAPrivateKey) -> None:
    for key in (rsa_key, ec.generate_private_key(ec.SECP256R1()), ed25519.Ed25519PrivateKey.generate()):
        assert pem(private_keys.load(pem(key))) == pem(key)


def test_an_rsa_key_whose_numbers_do_not_fit_is_refused(rsa_key: rsa.RSAPrivateKey) -> None:
    numbers = rsa_key.private_numbers()
    other_exponent = rsa.RSAPublicNumbers(3, numbers.public_numbers.n)
    damaged = rsa.RSAPrivateNumbers(
        numbers.p, numbers.q, numbers.d, numbers.dmp1, numbers.dmq1, numbers.iqmp, other_exponent
    )
    with pytest.raises(ValueError, match="does not contain a valid RSA or ECDSA private key"):
        private_keys.load(pem(damaged.private_key(unsafe_skip_rsa_key_validation=True)))


def test_what_is_no_key_or_locked_is_refused(rsa_key: rsa.RSAPrivateKey) -> None:
    for text in (b"", b"no key\n", pem(rsa_key)[:200], pem(rsa_key, BestAvailableEncryption(b"secret"))):
        with pytest.raises(ValueError):
            private_keys.load(text)
