"""Envelope encryption with a KMS v2 plugin: the server has the keys of the values, the plugin has the key of those
keys.

A *seed* is made once and encrypted by the plugin; each value's own key is derived from it and some random bytes that
are stored with the value, as is the encrypted seed. So the plugin is asked once per seed, not once per value. Its
Status says which key it encrypts with: with a new one comes a new seed, and what was written under the old one is
stale. Counterparts upstream: envelope/kmsv2 and the kmsv2PluginProbe of encryptionconfig.
"""

import asyncio
import os
import uuid
from dataclasses import dataclass, field, replace
from typing import Any

import grpc
from google.protobuf.message import DecodeError

from kubette.apimachinery import field_errors
from kubette.component_base import logs
from kubette.etcd_api.errors import Code
from kubette.kube_apiserver.encryption import kms_pb2 as pb
from kubette.kube_apiserver.encryption.configuration import Kms
from kubette.kube_apiserver.encryption.metrics import Metrics
from kubette.kube_apiserver.encryption.transformers import TOO_SHORT, AesGcm, Place, Transformer, TransformError
from kubette.kube_apiserver.server_id import hashed
from kubette.stdx import go_urls
from kubette.stdx.clock import SYSTEM_CLOCK

log = logs.logger(__name__)

PREFIX = b"k8s:enc:kms:v2:"
VERSIONS = ("v2", "v2beta1")
SERVICE = "/v2.KeyManagementService/"
SEED_BYTES = INFO_BYTES = KEY_BYTES = 32
STATUS_PERIOD_S = 60.0
STATUS_RETRY_S = 10.0
# Writes fail after a plugin has been unreachable for this long. So within this time, either a new key is used or an
# error shows.
WRITE_SEED_S = 180.0
# How long the result of a health check is cached.
HEALTHY_S = 20.0
UNHEALTHY_S = 3.0
FIELD_BYTES_MAX = 1024
ANNOTATIONS_BYTES_MAX = 32 * 1024
SEEDS_MAX = 1000
SEED = pb.HKDF_SHA256_XNONCE_AES_GCM_SEED


class Seeded:
    """AES-GCM with a new key for each write, so that a nonce is never reused with the same key."""

    def __init__(self, seed: bytes) -> None:
        self._seed = seed

    def _cipher(self, info: bytes) -> AesGcm:
        from cryptography.hazmat.primitives.hashes import SHA256
        from cryptography.hazmat.primitives.kdf.hkdf import HKDFExpand

        return AesGcm(HKDFExpand(SHA256(), KEY_BYTES, info).derive(self._seed))

    async def to_storage(self, data: bytes, place: Place) -> bytes:
        info = os.urandom(INFO_BYTES)
        return info + await self._cipher(info).to_storage(data, place)

    async def from_storage(self, data: bytes, place: Place) -> tuple[bytes, bool]:
        if len(data) < INFO_BYTES:
            raise TransformError(TOO_SHORT)
        return await self._cipher(data[:INFO_BYTES]).from_storage(data[INFO_BYTES:], place)


@dataclass(frozen=True, slots=True)
class Writing:
    """The transformer that currently encrypts values, and the `envelope` that is stored with each value."""

    transformer: Transformer = field(repr=False)
    envelope: pb.EncryptedObject
    until: float


class Plugin:
    """One KMS plugin, and the transformer for its values. `keep` must be running."""

    prefix = PREFIX
    _service = SERVICE

    def __init__(self, config: Kms, metrics: Metrics) -> None:
        self.name = config.name
        self.timeout_s = config.timeout_s
        path = go_urls.parse(config.endpoint).path
        target = f"unix-abstract:{path[2:]}" if path.startswith("/@") else f"unix:{path}"
        self._channel = grpc.aio.insecure_channel(target, options=[("grpc.default_authority", "localhost")])
        self._metrics = metrics
        self._writing: Writing | None = None
        self._seeds: dict[Any, Transformer] = {}
        self._version = ""
        self._checking = asyncio.Lock()
        self._health: str | None = None
        self._health_until = 0.0
        self._is_closed = False

    async def close(self) -> None:
        self._is_closed = True
        await self._channel.close()

    async def _call(self, method: str, request: Any, response: Any) -> Any:
        """Call the plugin, and record how long that took. Raises TransformError with the plugin's response."""
        call = self._channel.unary_unary(
            self._service + method,
            request_serializer=type(request).SerializeToString,
            response_deserializer=response.FromString,
        )
        began = SYSTEM_CLOCK.monotonic()
        code = "OK"
        try:
            return await call(request, timeout=self.timeout_s, wait_for_ready=True)
        except grpc.aio.AioRpcError as error:
            code = Code(error.code().value[0]).name.title().replace("_", "")
            raise TransformError(f"rpc error: code = {code} desc = {error.details()}", code) from error
        finally:
            self._metrics.called(self.name, self._service + method, code, SYSTEM_CLOCK.monotonic() - began)

    async def keep(self) -> None:
        """Follow the plugin's key until it is closed."""
        while not self._is_closed:
            reason = await self.check()
            if reason is not None:
                log.error("kms plugin failed health check probe", err=reason, name=self.name)
            await asyncio.sleep(STATUS_PERIOD_S if reason is None else STATUS_RETRY_S)

    async def check(self) -> str | None:
        """Return why the plugin cannot encrypt values now, or None if it can."""
        async with self._checking:
            if SYSTEM_CLOCK.monotonic() >= self._health_until:
                self._health = await self._ask()
                self._health_until = SYSTEM_CLOCK.monotonic() + (HEALTHY_S if self._health is None else UNHEALTHY_S)
            return self._health

    async def _ask(self) -> str | None:
        try:
            status = await self._call("Status", pb.StatusRequest(), pb.StatusResponse)
        except TransformError as error:
            return f"failed to perform status section of the healthz check for KMS Provider {self.name}, error: {error}"
        problems = []
        if status.healthz != "ok":
            problems.append(f"got unexpected healthz status: {status.healthz}")
        if status.version not in VERSIONS:
            problems.append(f"expected KMSv2 API version v2, got {status.version}")
        elif status.version != (self._version or status.version):
            problems.append(
                f"KMSv2 API version should not change after the initial status response version {self._version}, got "
                f"{status.version}"
            )
        else:
            self._version = status.version
        try:
            _check_size("keyID", status.key_id.encode(), "keyID")
            self._metrics.key_seen(self.name, status.key_id)
            await self._follow_key(status.key_id)
        except TransformError as error:
            problems.append(str(error))
        if not problems:
            return None
        reason = field_errors.joined(problems)
        return f"kmsv2 Provider {self.name} is not healthy, error: {reason}"

    async def _follow_key(self, key_id: str) -> None:
        """Make sure that the current seed is encrypted with this key.

        Raises TransformError. The previous seed is then used until it expires.
        """
        until = SYSTEM_CLOCK.monotonic() + WRITE_SEED_S  # from before the call: it is an upper bound
        if self._writing is not None and self._writing.envelope.keyID == key_id:
            self._writing = replace(self._writing, until=until)
            return
        seed = os.urandom(SEED_BYTES)
        try:
            answer = await self._call(
                "Encrypt", pb.EncryptRequest(plaintext=seed, uid=str(uuid.uuid4())), pb.EncryptResponse
            )
        except TransformError as error:
            raise TransformError(f"failed to encrypt DEK, error: {error}", error.code) from error
        envelope = pb.EncryptedObject(
            keyID=answer.key_id,
            encryptedDEKSource=answer.ciphertext,
            annotations=dict(answer.annotations),
            encryptedDEKSourceType=SEED,
        )
        _check(envelope)
        if answer.key_id != key_id:
            hashes = f'statusKeyIDHash="{hashed(key_id)}", encryptKeyIDHash="{hashed(answer.key_id)}"'
            raise TransformError(f"failed to rotate DEK, {hashes}")
        self._writing = Writing(Seeded(seed), envelope, until)
        self._remember(envelope, self._writing.transformer)

    async def to_storage(self, data: bytes, place: Place) -> bytes:
        writing = self._current()
        if SYSTEM_CLOCK.monotonic() > writing.until:
            raise TransformError(f'encryptedDEKSource with keyID hash "{hashed(writing.envelope.keyID)}" expired')
        sealed = pb.EncryptedObject()
        sealed.CopyFrom(writing.envelope)
        sealed.encryptedData = await writing.transformer.to_storage(data, place)
        self._metrics.key_used("to_storage", self.name, sealed.keyID)
        return sealed.SerializeToString(deterministic=True)

    async def from_storage(self, data: bytes, place: Place) -> tuple[bytes, bool]:
        try:
            sealed = pb.EncryptedObject.FromString(data)
        except DecodeError as error:
            raise TransformError(f"proto: {error}") from error
        if not sealed.encryptedData:
            raise TransformError("encrypted data is empty")
        _check(sealed)
        current = self._current().envelope
        transformer = self._seeds.get(_identity(sealed)) or await self._unlock(sealed)
        self._metrics.key_used("from_storage", self.name, sealed.keyID)
        value, _ = await transformer.from_storage(sealed.encryptedData, place)
        return value, (sealed.keyID, sealed.encryptedDEKSourceType) != (current.keyID, current.encryptedDEKSourceType)

    def _current(self) -> Writing:
        if self._writing is None:
            raise TransformError("got unexpected nil transformer")  # upstream's words for a plugin that never answered
        return self._writing

    async def _unlock(self, sealed: pb.EncryptedObject) -> Transformer:
        """Ask the plugin to decrypt a seed or a single key, and return the transformer for it."""
        self._metrics.cache_missed()
        request = pb.DecryptRequest(
            ciphertext=sealed.encryptedDEKSource,
            uid=str(uuid.uuid4()),
            key_id=sealed.keyID,
            annotations=dict(sealed.annotations),
        )
        try:
            answer = await self._call("Decrypt", request, pb.DecryptResponse)
        except TransformError as error:
            raise TransformError(f"failed to decrypt DEK, error: {error}", error.code) from error
        if len(answer.plaintext) != KEY_BYTES:
            raise TransformError(f"invalid seed length {len(answer.plaintext)} used for key generation")
        transformer = (Seeded if sealed.encryptedDEKSourceType == SEED else AesGcm)(answer.plaintext)
        self._remember(sealed, transformer)
        return transformer

    def _remember(self, sealed: pb.EncryptedObject, transformer: Transformer) -> None:
        if len(self._seeds) >= SEEDS_MAX:
            self._seeds.pop(next(iter(self._seeds)))  # the oldest
        self._seeds[_identity(sealed)] = transformer


def _identity(sealed: pb.EncryptedObject) -> Any:
    return (
        sealed.encryptedDEKSourceType,
        sealed.encryptedDEKSource,
        sealed.keyID,
        tuple(sorted(sealed.annotations.items())),
    )


def _check(sealed: pb.EncryptedObject) -> None:
    if sealed.encryptedDEKSourceType not in (pb.AES_GCM_KEY, SEED):
        raise TransformError(f"unknown encryptedDEKSourceType: {sealed.encryptedDEKSourceType}")
    _check_size("encrypted DEK source", sealed.encryptedDEKSource, "encrypted DEK source")
    _check_size("key id", sealed.keyID.encode(), "keyID")
    size = sum(len(name) + len(value) for name, value in sealed.annotations.items())
    if size > ANNOTATIONS_BYTES_MAX:
        raise TransformError(
            f"failed to validate annotations: total size of annotations is {size}, which exceeds the max size of "
            f"{ANNOTATIONS_BYTES_MAX}"
        )


def _check_size(what: str, value: bytes, name: str) -> None:
    if not value:
        raise TransformError(f"failed to validate {what}: {name} is empty")
    if len(value) > FIELD_BYTES_MAX:
        raise TransformError(
            f"failed to validate {what}: {name} is {len(value)} bytes, which exceeds the max size of {FIELD_BYTES_MAX}"
        )
