"""Each provider against itself, against others' keys and places, and AES-CBC against OpenSSL."""

import asyncio
import subprocess
from typing import Any

import pytest

from harness.session import judges
from kubette.kube_apiserver.encryption.transformers import (
    AesCbc,
    AesGcm,
    Chain,
    Identity,
    Place,
    Secretbox,
    Transformer,
    TransformError,
)

HERE, THERE = Place(b"/registry/secrets/default/a", "secrets"), Place(b"/registry/secrets/default/b", "secrets")
KEY, OTHER = bytes(range(32)), bytes(range(1, 33))
VALUE = b'{"kind":"Secret"}'
CIPHERS: dict[str, Any] = {"aescbc": AesCbc, "aesgcm": AesGcm, "secretbox": Secretbox}


def chain(*links: tuple[str, Transformer], seen: list[tuple[str, ...]] | None = None) -> Chain:
    def observe(resource: str, direction: str, prefix: str, seconds: float, status: str) -> None:
        if seen is not None:
            seen.append((resource, direction, prefix, status))

    return Chain([(prefix.encode(), one) for prefix, one in links], "no matching prefix found", observe)


@pytest.mark.parametrize("name", CIPHERS)
async def test_a_value_comes_back_and_is_not_seen_before(name: str) -> None:
    cipher = CIPHERS[name](KEY)
    for value in (b"", VALUE, b"x" * 16, b"x" * 100_000):
        sealed = await cipher.to_storage(value, HERE)
        assert value == b"" or value not in sealed
        assert sealed != await cipher.to_storage(value, HERE)
        assert await cipher.from_storage(sealed, HERE) == (value, False)


@pytest.mark.parametrize(
    ("name", "text"),
    [
        ("aescbc", "invalid "),
        ("aesgcm", "cipher: message authentication failed"),
        ("secretbox", "output array was not large enough for encryption"),
    ],
)
async def test_another_key_does_not_open_it(name: str, text: str) -> None:
    sealed = b"\x07" * 16 + b"\x01" * 64 if name == "aescbc" else await CIPHERS[name](KEY).to_storage(VALUE, HERE)
    with pytest.raises(TransformError, match=text):
        await CIPHERS[name](OTHER).from_storage(sealed, HERE)
    with pytest.raises(TransformError, match="the stored data was shorter than the required size"):
        await CIPHERS[name](KEY).from_storage(b"short", HERE)


async def test_a_value_that_was_copied_to_another_key_of_etcd_is_refused() -> None:
    sealed = await AesGcm(KEY).to_storage(VALUE, HERE)
    with pytest.raises(TransformError, match="message authentication failed"):
        await AesGcm(KEY).from_storage(sealed, THERE)


@pytest.mark.needs("openssl")
def test_openssl_reads_what_aescbc_wrote() -> None:
    sealed = asyncio.run(AesCbc(KEY).to_storage(VALUE, HERE))
    command = [
        judges.find("openssl") or "openssl",
        "enc",
        "-d",
        "-aes-256-cbc",
        "-K",
        KEY.hex(),
        "-iv",
        sealed[:16].hex(),
    ]
    assert subprocess.run(command, input=sealed[16:], capture_output=True, check=True).stdout == VALUE


async def test_the_first_provider_writes_and_all_read() -> None:
    seen: list[tuple[str, ...]] = []
    old, new = ("k8s:enc:aescbc:v1:", AesCbc(KEY)), ("k8s:enc:aesgcm:v1:", AesGcm(OTHER))
    sealed = await chain(old).to_storage(VALUE, HERE)
    assert sealed.startswith(b"k8s:enc:aescbc:v1:")
    assert await chain(old, ("", Identity())).from_storage(sealed, HERE) == (VALUE, False)
    assert await chain(new, old, seen=seen).from_storage(sealed, HERE) == (VALUE, True)  # to be written again
    assert await chain(new, ("", Identity())).from_storage(VALUE, HERE) == (VALUE, True)
    # on the way back to plain text
    assert await chain(("", Identity()), old).from_storage(sealed, HERE) == (VALUE, True)
    assert seen == [("secrets", "from_storage", "k8s:enc:aescbc:v1:", "OK")]


async def test_a_provider_may_be_there_twice_with_other_keys() -> None:
    sealed = await AesGcm(KEY).to_storage(VALUE, HERE)
    assert await chain(("p:", AesGcm(OTHER)), ("p:", AesGcm(KEY))).from_storage(b"p:" + sealed, HERE) == (VALUE, True)


async def test_what_nobody_can_read_is_said() -> None:
    with pytest.raises(TransformError, match="no matching prefix found"):
        await chain(("k8s:enc:aesgcm:v1:", AesGcm(KEY))).from_storage(VALUE, HERE)
    with pytest.raises(TransformError, match="identity transformer tried to read encrypted data"):
        await Identity().from_storage(b"k8s:enc:aescbc:v1:key1:", HERE)
