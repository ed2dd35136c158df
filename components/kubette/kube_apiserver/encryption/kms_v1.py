"""Envelope encryption with the deprecated KMS v1, which the feature gate KMSv1 allows (upstream: envelope).

Each write makes a new key and has the plugin encrypt it. A stored value is the length of the encrypted key in two
bytes, that key, and the cipher text.
"""

import os

from kubette.kube_apiserver.encryption import kms
from kubette.kube_apiserver.encryption import kms_pb2 as pb
from kubette.kube_apiserver.encryption.configuration import KEY_SIZES, Kms
from kubette.kube_apiserver.encryption.metrics import Metrics
from kubette.kube_apiserver.encryption.transformers import AesCbc, AesGcm, Place, TransformError

_VERSION = "v1beta1"
_LENGTH_BYTES = 2


class Plugin(kms.Plugin):
    """A KMS v1 plugin. It shares only the connection and the schedule of health checks with version 2."""

    prefix = b"k8s:enc:kms:v1:"
    _service = f"/{_VERSION}.KeyManagementService/"

    def __init__(self, config: Kms, metrics: Metrics) -> None:
        super().__init__(config, metrics)
        self._keys: dict[bytes, bytes] = {}  # By their encrypted form, the least recently used first.
        self._keys_max = config.cache_size

    async def _send(self, method: str, data: bytes) -> bytes:
        if self._version != _VERSION:
            response = await self._call("Version", pb.V1Request(version=_VERSION), pb.V1Response)
            self._version = response.data.decode(errors="replace")
        if self._version != _VERSION:
            raise TransformError(
                f"KMS provider api version {self._version} is not supported, only {_VERSION} is supported now"
            )
        response = await self._call(method, pb.V1Request(version=_VERSION, data=data), pb.V1Response)
        return bytes(response.data)

    async def _ask(self) -> str | None:
        data = b"ping"
        for method in ("Encrypt", "Decrypt"):
            try:
                data = await self._send(method, data)
            except TransformError as error:
                section = f"{method.lower()} section of the healthz check"
                return f"failed to perform {section} for KMS Provider {self.name}, error: {error}"
        return None

    def _cache(self, sealed_key: bytes, key: bytes) -> None:
        self._keys[sealed_key] = key
        if len(self._keys) > self._keys_max:
            del self._keys[next(iter(self._keys))]

    async def to_storage(self, data: bytes, place: Place) -> bytes:
        key = os.urandom(kms.KEY_BYTES)
        sealed_key = await self._send("Encrypt", key)
        if not 0 < len(sealed_key) < 1 << 8 * _LENGTH_BYTES:
            raise TransformError(f"cannot store an encrypted key of {len(sealed_key)} bytes")
        self._cache(sealed_key, key)
        return len(sealed_key).to_bytes(_LENGTH_BYTES) + sealed_key + await AesGcm(key).to_storage(data, place)

    async def from_storage(self, data: bytes, place: Place) -> tuple[bytes, bool]:
        end = _LENGTH_BYTES + int.from_bytes(data[:_LENGTH_BYTES])
        if len(data) < end:
            raise TransformError(
                "invalid data encountered by envelope transformer: failed to read uint16 length prefixed data"
            )
        sealed_key = data[_LENGTH_BYTES:end]
        key = self._keys.pop(sealed_key, None)
        if key is None:
            self._metrics.cache_missed()
            key = await self._send("Decrypt", sealed_key)
        if len(key) not in KEY_SIZES["aesgcm"]:
            raise TransformError(f"crypto/aes: invalid key size {len(key)}")
        self._cache(sealed_key, key)
        try:
            return await AesGcm(key).from_storage(data[end:], place)
        except TransformError:
            value, _ = await AesCbc(key).from_storage(data[end:], place)  # Old releases wrote this.
            return value, True
