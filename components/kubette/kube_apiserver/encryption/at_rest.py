"""Holds the current encryption configuration, and reloads it with --encryption-provider-config-automatic-reload.

Counterparts upstream: server/options/encryptionconfig and its controller. A changed file takes effect once it is valid
and its plugins respond. Until then, the previous configuration stays.
"""

import asyncio
import hashlib
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass

from kubette.apimachinery import field_errors
from kubette.component_base import logs, version
from kubette.component_base.configuration import config_file
from kubette.component_base.configuration.config_file import ConfigFileError
from kubette.component_base.configuration.config_shape import ShapeError
from kubette.component_base.run import StartupError
from kubette.kube_apiserver.encryption import configuration
from kubette.kube_apiserver.encryption.configuration import ANY, EVERYTHING, GroupResource, Provider
from kubette.kube_apiserver.encryption.kms import Plugin
from kubette.kube_apiserver.encryption.metrics import Metrics
from kubette.kube_apiserver.encryption.transformers import (
    PREFIXES,
    AesCbc,
    AesGcm,
    Chain,
    Identity,
    Secretbox,
    Transformer,
)
from kubette.stdx import polling
from kubette.stdx.backoff import Backoff
from kubette.stdx.tasks import Scope

log = logs.logger(__name__)

CIPHERS: dict[str, tuple[Callable[[bytes], Transformer], str]] = {
    "aescbc": (AesCbc, "AES"),
    "aesgcm": (AesGcm, "AES"),
    "secretbox": (Secretbox, "Secretbox"),
}
PERIOD_S = 1.0  # Upstream checks once a minute, but the file is small and a user who changes a key is waiting.
_RETRY = Backoff(base_s=1.0, cap_s=60.0)
PLUGINS_WAIT_S_MIN = 10.0


@dataclass(frozen=True, slots=True)
class Reading:
    """The transformers and plugins built from one version of the configuration file."""

    digest: str
    transformers: Mapping[GroupResource, Transformer]
    plugins: Sequence[Plugin]

    def transformer(self, resource: GroupResource) -> Transformer:
        found = self.transformers
        return (
            found.get(resource) or found.get(GroupResource(resource.group, ANY)) or found.get(EVERYTHING) or _IDENTITY
        )

    async def check(self) -> str | None:
        """Return why a KMS plugin is unhealthy, or None if all are healthy."""
        reasons = [(number, await plugin.check()) for number, plugin in enumerate(self.plugins)]
        failed = [f"kms-provider-{number}: {reason}" for number, reason in reasons if reason is not None]
        return None if not failed else field_errors.joined(failed)

    @property
    def grace_s(self) -> float:
        """Return how long requests that began with these plugins may keep using them."""
        return 2 * sum(plugin.timeout_s for plugin in self.plugins)


_IDENTITY = Identity()


def _content(path: str) -> tuple[bytes, str]:
    """Return the file's content and its hash. Raises ShapeError."""
    try:
        content = config_file.read_bytes(path)
    except ConfigFileError as error:
        raise ShapeError(
            f'error while loading file: error reading encryption provider configuration file "{path}": {error}'
        ) from error
    if not content:
        raise ShapeError(f'error while loading file: encryption provider configuration file "{path}" is empty')
    return content, f"sha256:{hashlib.sha256(content).hexdigest()}"


def read(path: str, is_reloaded: bool, metrics: Metrics, allows_kms_v1: bool = False) -> Reading:
    """Read the configuration file and build its transformers. Raises ShapeError."""
    try:
        content, digest = _content(path)
        try:
            rules = configuration.load(config_file.parse_document(content, path), is_reloaded, version.minor())
        except ConfigFileError as error:
            raise ShapeError(
                f'error decoding encryption provider configuration file "{path}": {error.cause}'
            ) from error
    except ShapeError as error:
        raise ShapeError(f"error while parsing file: {error}") from error
    try:
        configuration.check_together(rules, allows_kms_v1)
        return _build(rules, digest, metrics)
    except ShapeError as error:
        raise ShapeError(f"error while building transformers: {error}") from error


def _build(rules: Sequence[configuration.Rule], digest: str, metrics: Metrics) -> Reading:
    plugins: list[Plugin] = []
    links: dict[GroupResource, list[tuple[bytes, Transformer]]] = {}
    for rule in rules:
        made = [_link(provider, plugins, metrics) for provider in rule.providers]
        for resource in rule.resources:
            links.setdefault(resource, []).extend(made)
    return Reading(
        digest,
        {one: Chain(chain, "no matching prefix found", metrics.transformed) for one, chain in links.items()},
        plugins,
    )


def _link(provider: Provider, plugins: list[Plugin], metrics: Metrics) -> tuple[bytes, Transformer]:
    """Return the prefix of a provider's values, and its transformer."""
    if provider.kms is not None:
        from kubette.kube_apiserver.encryption import kms_v1

        kind = kms_v1.Plugin if provider.kms.api_version == "v1" else Plugin
        plugins.append(kind(provider.kms, metrics))
        return plugins[-1].prefix + provider.kms.name.encode() + b":", plugins[-1]
    if provider.kind not in CIPHERS:
        return PREFIXES[provider.kind], _IDENTITY
    cipher, called = CIPHERS[provider.kind]
    keys = [(f"{key.name}:".encode(), cipher(key.secret)) for key in provider.keys]
    return PREFIXES[provider.kind], Chain(
        keys, f"no matching key was found for the provided {called} transformer", metrics.transformed
    )


class AtRest:
    """Holds the current transformer of each resource. Raises StartupError when the file cannot be used."""

    def __init__(self, path: str, is_reloaded: bool, metrics: Metrics, allows_kms_v1: bool) -> None:
        self._allows_kms_v1 = allows_kms_v1
        self._path = path
        self.is_reloaded = is_reloaded
        self._metrics = metrics
        try:
            self._reading = read(path, is_reloaded, metrics, allows_kms_v1)
        except ShapeError as error:
            raise StartupError(str(error)) from error
        metrics.in_force(self._reading.digest)

    @property
    def has_plugins(self) -> bool:
        return bool(self._reading.plugins)

    def transformer(self, resource: GroupResource) -> Transformer:
        return self._reading.transformer(resource)

    def concerns(self, resource: GroupResource) -> bool:
        """Return whether the resource is encrypted in etcd, or may be after a reload."""
        return self.is_reloaded or self.transformer(resource) is not _IDENTITY

    async def check(self) -> str | None:
        return await self._reading.check()

    async def run(self) -> None:
        """Follow the plugins' key rotations, and reload the file if that is enabled."""
        async with Scope() as scope:
            self._keep(self._reading, scope)
            if self.is_reloaded:
                scope.start(self._follow(scope), "encryption-provider-config-automatic-reload")
            await scope.wait()

    def _keep(self, reading: Reading, scope: Scope) -> None:
        for plugin in reading.plugins:
            scope.start(plugin.keep(), f"kms-{plugin.name}")

    async def _follow(self, scope: Scope) -> None:
        failures = 0
        while True:
            failures = 0 if await self._reload(scope) else failures + 1
            await asyncio.sleep(_RETRY.delay(failures) if failures else PERIOD_S)

    async def _reload(self, scope: Scope) -> bool:
        """Use the file as it is now; False when it cannot be used."""
        try:
            if _content(self._path)[1] == self._reading.digest:
                return True
            reading = read(self._path, True, self._metrics, self._allows_kms_v1)
            try:
                await _wait_healthy(reading)
            except BaseException:
                await _close(reading)
                raise
        except ShapeError as error:
            self._metrics.reloaded("failure")
            log.error(f"error processing encryption config file {self._path}", err=error)
            return False
        before = self._reading
        self._reading = reading
        self._metrics.in_force(reading.digest)
        self._metrics.reloaded("success")
        log.v(
            2, "Loaded new kms encryption config content", name="encryption-provider-config-automatic-reload-controller"
        )
        self._keep(reading, scope)
        scope.start(_retire(before), "kms-retired")
        return True


async def _wait_healthy(reading: Reading) -> None:
    """Wait until all KMS plugins are healthy. Raises ShapeError when a plugin does not respond in time."""
    reason = None
    try:
        async with asyncio.timeout(max(reading.grace_s, PLUGINS_WAIT_S_MIN)):
            async for _ in polling.Attempts(pause=0.1):
                if (reason := await reading.check()) is None:
                    return
    except TimeoutError:
        raise ShapeError(
            f"health check for new transformers failed, polling error timed out waiting for the condition: {reason}"
        ) from None


async def _retire(reading: Reading) -> None:
    await asyncio.sleep(reading.grace_s)
    await _close(reading)


async def _close(reading: Reading) -> None:
    for plugin in reading.plugins:
        await plugin.close()
