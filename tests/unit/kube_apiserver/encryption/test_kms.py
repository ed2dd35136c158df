"""Envelope encryption with a plugin that answers over a real socket."""

from collections.abc import AsyncIterator, Iterator
from pathlib import Path

import pytest

from harness.kube_api.kms_plugin import KmsPlugin, serving
from kubette.component_base.monitoring.metrics import Registry
from kubette.kube_apiserver.encryption import kms, kms_pb2, kms_v1
from kubette.kube_apiserver.encryption.configuration import Kms
from kubette.kube_apiserver.encryption.metrics import Metrics
from kubette.kube_apiserver.encryption.transformers import AesCbc, AesGcm, Place, TransformError
from kubette.stdx.clock import SYSTEM_CLOCK

pytestmark = pytest.mark.slow

HERE = Place(b"/registry/secrets/default/a", "secrets")
VALUE = b'{"kind":"Secret"}'


@pytest.fixture
def far(tmp_path: Path) -> Iterator[KmsPlugin]:
    plugin = KmsPlugin()
    with serving(plugin, tmp_path / "kms.sock"):
        yield plugin


def connect(directory: Path) -> kms.Plugin:
    return kms.Plugin(
        Kms("v2", "vault", f"unix://{directory}/kms.sock", 3.0), Metrics(Registry(), SYSTEM_CLOCK, "controlplane")
    )


@pytest.fixture
async def near(far: KmsPlugin, tmp_path: Path) -> AsyncIterator[kms.Plugin]:
    made = connect(tmp_path)
    assert await made.check() is None
    yield made
    await made.close()


def ask_again(plugin: kms.Plugin) -> None:
    plugin._health_until = 0.0  # as after the time for which an answer counts


async def test_the_plugin_is_asked_once_a_seed(far: KmsPlugin, near: kms.Plugin, tmp_path: Path) -> None:
    sealed = [await near.to_storage(VALUE, HERE) for _ in range(5)]
    assert len(set(sealed)) == 5
    assert [await near.from_storage(one, HERE) for one in sealed] == [(VALUE, False)] * 5
    assert (far.asked["Encrypt"], far.asked["Decrypt"]) == (1, 0)
    # Another server, or this one after a restart, has another seed, and asks for that of the first once.
    other = connect(tmp_path)
    assert await other.check() is None
    assert [await other.from_storage(one, HERE) for one in sealed] == [(VALUE, False)] * 5
    assert (far.asked["Encrypt"], far.asked["Decrypt"]) == (2, 1)
    await other.close()


async def test_under_a_new_key_what_was_written_is_stale(far: KmsPlugin, near: kms.Plugin) -> None:
    before = await near.to_storage(VALUE, HERE)
    far.key_id = "key-2"
    ask_again(near)
    assert await near.check() is None
    assert await near.from_storage(before, HERE) == (VALUE, True)
    assert await near.from_storage(await near.to_storage(VALUE, HERE), HERE) == (VALUE, False)


async def test_a_value_of_the_first_kind_of_envelope_is_read(far: KmsPlugin, near: kms.Plugin) -> None:
    key = b"s" * 32
    envelope = kms_pb2.EncryptedObject(
        keyID="key-1",
        encryptedDEKSource=far._crypt(key, "key-1"),
        encryptedData=await AesGcm(key).to_storage(VALUE, HERE),
    )
    assert await near.from_storage(envelope.SerializeToString(), HERE) == (VALUE, True)


async def test_a_plugin_that_is_ill_is_named(far: KmsPlugin, near: kms.Plugin, tmp_path: Path) -> None:
    far.healthz = "sealed"
    ask_again(near)
    assert await near.check() == "kmsv2 Provider vault is not healthy, error: got unexpected healthz status: sealed"
    assert await near.to_storage(VALUE, HERE)  # for some minutes the seed is still good
    absent = kms.Plugin(
        Kms("v2", "away", f"unix://{tmp_path}/nothing.sock", 0.1), Metrics(Registry(), SYSTEM_CLOCK, "")
    )
    assert "failed to perform status section of the healthz check for KMS Provider away" in (await absent.check() or "")
    with pytest.raises(TransformError, match="got unexpected nil transformer"):
        await absent.to_storage(VALUE, HERE)
    await absent.close()


async def test_an_envelope_is_checked_before_it_is_opened(near: kms.Plugin) -> None:
    good = kms_pb2.EncryptedObject.FromString(await near.to_storage(VALUE, HERE))
    fields = {field.name: value for field, value in good.ListFields()}
    for change, message in (
        ({"encryptedData": b""}, "encrypted data is empty"),
        ({"encryptedData": b"a"}, "shorter than"),
        ({"encryptedDEKSourceType": 7}, "unknown encryptedDEKSourceType: 7"),
        ({"keyID": ""}, "keyID is empty"),
        ({"encryptedDEKSource": 1024 * b"a"}, "invalid seed length 1024"),
        ({"encryptedDEKSource": 1025 * b"a"}, "exceeds the max size of 1024"),
        ({"annotations": {"a.b": 32766 * b"a"}}, "total size of annotations is 32769"),
    ):
        with pytest.raises(TransformError, match=message):
            await near.from_storage(kms_pb2.EncryptedObject(**fields | change).SerializeToString(), HERE)


async def test_writes_stop_when_the_key_has_not_been_confirmed_in_time(near: kms.Plugin, monkeypatch) -> None:
    sealed = await near.to_storage(VALUE, HERE)
    monkeypatch.setattr(kms, "WRITE_SEED_S", -1)
    ask_again(near)
    await near.check()
    with pytest.raises(TransformError, match="expired"):
        await near.to_storage(VALUE, HERE)
    assert await near.from_storage(sealed, HERE) == (VALUE, False)


async def test_version_1_caches_few_keys_and_reads_what_old_releases_wrote(far: KmsPlugin, tmp_path: Path) -> None:
    config = Kms("v1", "old", f"unix://{tmp_path}/kms.sock", 60.0, cache_size=1)
    plugin = kms_v1.Plugin(config, Metrics(Registry(), SYSTEM_CLOCK, "controlplane"))
    forgotten = await plugin.to_storage(VALUE, HERE)
    cached = await plugin.to_storage(VALUE, HERE)
    far.key_id = ""  # The plugin now leaves keys as they are.
    assert await plugin.from_storage(cached, HERE) == (VALUE, False)
    for damaged, why in ((forgotten, None), (b"\0\2a", "length prefixed"), (b"\0\2ab", "invalid key size 2")):
        with pytest.raises(TransformError, match=why):
            await plugin.from_storage(damaged, HERE)
    key = 32 * b"k"
    old = len(key).to_bytes(2) + key + await AesCbc(key).to_storage(VALUE, HERE)
    assert await plugin.from_storage(old, HERE) == (VALUE, True)
    await plugin.close()
