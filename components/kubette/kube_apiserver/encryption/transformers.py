"""Encrypts and decrypts values with each provider, and finds the provider of a stored value.

The format is upstream's, so that either server reads what the other wrote: a prefix for the provider
(`k8s:enc:aescbc:v1:`), one for the key (`key1:`), then nonce and cipher text. Counterparts upstream: storage/value and
storage/value/encrypt.
"""

import os
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import Protocol

from kubette.apimachinery import field_errors
from kubette.stdx.clock import SYSTEM_CLOCK

ENCRYPTED = b"k8s:enc:"
PREFIXES = {
    "aescbc": b"k8s:enc:aescbc:v1:",
    "aesgcm": b"k8s:enc:aesgcm:v1:",
    "secretbox": b"k8s:enc:secretbox:v1:",
    "identity": b"",
}
AES_BLOCK_BYTES = 16
GCM_NONCE_BYTES = 12
SECRETBOX_OVERHEAD_BYTES = 24 + 16
TOO_SHORT = "the stored data was shorter than the required size"


class TransformError(Exception):
    """The value cannot be encrypted or decrypted; `code` is what the metrics call it."""

    def __init__(self, message: str, code: str = "unknown-non-grpc") -> None:
        super().__init__(message)
        self.code = code


@dataclass(frozen=True, slots=True)
class Place:
    """A value's resource and its key in etcd. The key goes into the authentication tag, so a value that is copied to
    another key is refused.
    """

    key: bytes
    resource: str


class Transformer(Protocol):
    """Encrypts and decrypts values. Both methods may wait for a KMS plugin, and raise TransformError."""

    async def to_storage(self, data: bytes, place: Place) -> bytes: ...

    async def from_storage(self, data: bytes, place: Place) -> tuple[bytes, bool]:
        """Return the decrypted value and whether it is stale, in which case it must be rewritten even if unchanged."""
        ...


class Identity:
    """Stores values without encryption."""

    async def to_storage(self, data: bytes, place: Place) -> bytes:
        return data

    async def from_storage(self, data: bytes, place: Place) -> tuple[bytes, bool]:
        if data.startswith(ENCRYPTED):
            raise TransformError("identity transformer tried to read encrypted data")
        return data, False


class AesCbc:
    """AES-CBC with PKCS#7 padding. It cannot detect that a value was changed or moved."""

    def __init__(self, key: bytes) -> None:
        from cryptography.hazmat.primitives import padding
        from cryptography.hazmat.primitives.ciphers import Cipher, algorithms, modes

        def cipher(iv: bytes) -> Cipher[modes.CBC]:
            return Cipher(algorithms.AES(key), modes.CBC(iv))

        self._padding = padding.PKCS7(AES_BLOCK_BYTES * 8)
        self._cipher = cipher

    async def to_storage(self, data: bytes, place: Place) -> bytes:
        iv = os.urandom(AES_BLOCK_BYTES)
        padder = self._padding.padder()
        encryptor = self._cipher(iv).encryptor()
        return iv + encryptor.update(padder.update(data) + padder.finalize()) + encryptor.finalize()

    async def from_storage(self, data: bytes, place: Place) -> tuple[bytes, bool]:
        if len(data) < AES_BLOCK_BYTES:
            raise TransformError(TOO_SHORT)
        if len(data) % AES_BLOCK_BYTES:
            raise TransformError("the stored data is not a multiple of the block size")
        decryptor = self._cipher(data[:AES_BLOCK_BYTES]).decryptor()
        unpadder = self._padding.unpadder()
        padded = decryptor.update(data[AES_BLOCK_BYTES:]) + decryptor.finalize()
        try:
            return unpadder.update(padded) + unpadder.finalize(), False
        except ValueError:
            is_padded = padded and 0 < padded[-1] <= len(padded)
            raise TransformError(
                "invalid padding on input" if is_padded else "invalid PKCS7 data (empty or not padded)"
            ) from None


class AesGcm:
    """AES-GCM with a random nonce: one key is good for some billions of writes."""

    def __init__(self, key: bytes) -> None:
        from cryptography.hazmat.primitives.ciphers.aead import AESGCM

        self._aead = AESGCM(key)

    async def to_storage(self, data: bytes, place: Place) -> bytes:
        nonce = os.urandom(GCM_NONCE_BYTES)
        return nonce + self._aead.encrypt(nonce, data, place.key)

    async def from_storage(self, data: bytes, place: Place) -> tuple[bytes, bool]:
        from cryptography.exceptions import InvalidTag

        if len(data) < GCM_NONCE_BYTES:
            raise TransformError(TOO_SHORT)
        try:
            return self._aead.decrypt(data[:GCM_NONCE_BYTES], data[GCM_NONCE_BYTES:], place.key), False
        except InvalidTag:
            raise TransformError("cipher: message authentication failed") from None


class Secretbox:
    """NaCl's XSalsa20 and Poly1305."""

    def __init__(self, key: bytes) -> None:
        from nacl.secret import SecretBox

        self._box = SecretBox(key)

    async def to_storage(self, data: bytes, place: Place) -> bytes:
        return bytes(self._box.encrypt(data))

    async def from_storage(self, data: bytes, place: Place) -> tuple[bytes, bool]:
        from nacl.exceptions import CryptoError

        if len(data) < SECRETBOX_OVERHEAD_BYTES:
            raise TransformError(TOO_SHORT)
        try:
            return self._box.decrypt(data), False
        except CryptoError:
            # upstream's words for a wrong key
            raise TransformError("output array was not large enough for encryption") from None


Observe = Callable[[str, str, str, float, str], None]  # resource, from_storage or to_storage, prefix, seconds, status


class Chain:
    """Several transformers, selected by a value's prefix.

    The first one encrypts. A value that any other one has written is stale.
    """

    def __init__(self, links: Sequence[tuple[bytes, Transformer]], no_match: str, observe: Observe) -> None:
        self._links = tuple(links)
        self._no_match = no_match
        self._observe = observe

    async def to_storage(self, data: bytes, place: Place) -> bytes:
        began = SYSTEM_CLOCK.monotonic()
        prefix, transformer = self._links[0]
        try:
            sealed = await transformer.to_storage(data, place)
        except TransformError as error:
            self._record(place, "to_storage", prefix.decode(), began, error.code)
            raise
        self._record(place, "to_storage", prefix.decode(), began)
        return prefix + sealed

    async def from_storage(self, data: bytes, place: Place) -> tuple[bytes, bool]:
        began = SYSTEM_CLOCK.monotonic()
        failures: list[TransformError] = []
        for position, (prefix, transformer) in enumerate(self._links):
            if not data.startswith(prefix):
                continue
            try:
                value, is_stale = await transformer.from_storage(data[len(prefix) :], place)
            except TransformError as error:
                if prefix:  # An error from identity only means that the value belongs to another provider.
                    self._record(place, "from_storage", prefix.decode(), began, error.code)
                    failures.append(error)
                continue  # a provider may be there twice, with other keys
            self._record(place, "from_storage", prefix.decode() or "identity", began)
            return value, is_stale or position > 0
        if failures:
            texts = list(dict.fromkeys(map(str, failures)))
            raise TransformError(field_errors.joined(texts), failures[0].code)
        unknown = TransformError(self._no_match)
        self._record(place, "from_storage", "unknown", began, unknown.code)
        raise unknown

    def _record(self, place: Place, direction: str, prefix: str, began: float, status: str = "OK") -> None:
        self._observe(place.resource, direction, prefix, SYSTEM_CLOCK.monotonic() - began, status)
