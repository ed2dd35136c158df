"""Decrypts values from etcd with the keys of encryption configurations. It never contacts a KMS plugin.

A value names its provider and its key, so the configuration's lists of resources are ignored. A value therefore stays
readable after its resource has been removed from such a list.
"""

import asyncio
from collections.abc import Callable, Sequence

from kubette.apimachinery import protobuf
from kubette.component_base.configuration.config_shape import ShapeError
from kubette.importer.reading.errors import unreadable
from kubette.importer.reading.raw import Stored
from kubette.kube_apiserver.encryption import configuration, transformers

_CIPHERS: dict[str, Callable[[bytes], transformers.Transformer]] = {
    "aescbc": transformers.AesCbc,
    "aesgcm": transformers.AesGcm,
    "secretbox": transformers.Secretbox,
}

Key = tuple[bytes, transformers.Transformer]  # with the prefix of the values that it has encrypted


def keys_of(name: str, document: object) -> list[Key]:
    """Return the keys of an EncryptionConfiguration. Raises InputError."""
    try:
        rules = configuration.load(document)
    except ShapeError as error:
        # A missing blank, as in `{secret:abc}`, makes the key part of the name of a field.
        why = "it has an unknown field" if "unknown field" in str(error) else str(error)
        raise unreadable(name, f"the encryption configuration is invalid: {why}") from None
    keys: list[Key] = []
    for rule in rules:
        for provider in rule.providers:
            for key in provider.keys:
                prefix = transformers.PREFIXES[provider.kind] + key.name.encode() + b":"
                keys.append((prefix, _CIPHERS[provider.kind](key.secret)))
    return keys


def decrypted(values: Sequence[Stored], keys: Sequence[Key]) -> list[Stored]:
    """Return the values, of which those that no key fits are still encrypted."""

    async def decrypt_all() -> list[Stored]:
        return [await _decrypted(stored, keys) for stored in values]

    return asyncio.run(decrypt_all())


async def _decrypted(stored: Stored, keys: Sequence[Key]) -> Stored:
    for prefix, cipher in keys:
        if not stored.value.startswith(prefix):
            continue
        place = transformers.Place(stored.original_key, "")
        try:
            value, _ = await cipher.from_storage(stored.value.removeprefix(prefix), place)
        except transformers.TransformError:
            continue  # Another configuration may have another key of the same name.
        # With a wrong key, aescbc still finds valid padding in one of 256 values.
        if value.startswith(protobuf.MAGIC) or (value.startswith(b'{"') and value.rstrip().endswith(b"}")):
            return stored._replace(value=value)
    return stored
