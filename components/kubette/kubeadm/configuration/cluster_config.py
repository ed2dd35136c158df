"""The ClusterConfiguration that a running cluster keeps in its ConfigMap `kubeadm-config`."""

from collections.abc import Callable, Mapping
from dataclasses import replace
from pathlib import Path
from typing import Any, NamedTuple

from kubette.api import releases
from kubette.api.releases import Release
from kubette.apimachinery import k8s, meta
from kubette.apimachinery.status import ApiError
from kubette.client import resources
from kubette.client.kubeconfig import KubeconfigError
from kubette.client.rest import FAILURES, Client
from kubette.client.transport import TransportError
from kubette.component_base import logs, version
from kubette.kubeadm import cluster_api, release_words
from kubette.kubeadm.configuration import decoding, documents, recommendations, schemas, timeouts
from kubette.kubeadm.configuration.config import Cluster, ConfigError
from kubette.kubeadm.upgrade import upgrade_policy
from kubette.stdx import go_yaml, patience

# These errors mean that the cluster is unreachable, too old, or no longer managed by kubeadm.
UNREADABLE = (ApiError, TransportError, KubeconfigError, ConfigError, OSError, TimeoutError, ValueError, KeyError)
_PAUSE_S = 0.1

log = logs.logger(__name__)


class Component(NamedTuple):
    """Where a cluster keeps a component's configuration, and the only version of it that kubeadm reads."""

    name: str
    config_map: str
    key: str
    api_version: str

    def refusal(self, cause: object) -> ConfigError:
        return ConfigError(
            f"failed to get component configs: could not download the {self.name} configuration from ConfigMap "
            f'"{self.config_map}": {cause}'
        )


KUBELET = Component("kubelet", "kubelet-config", "kubelet", "kubelet.config.k8s.io/v1beta1")
PROXY = Component("kube-proxy", "kube-proxy", "config.conf", "kubeproxy.config.k8s.io/v1alpha1")


def _warn(text: str) -> None:
    log.line("W", text)


def stored(cluster: Cluster, waits: Mapping[str, float]) -> str:
    """Return the ClusterConfiguration as YAML, in the version that this release writes."""
    texts = {name: timeouts.text(wait_s) for name, wait_s in waits.items()}
    return go_yaml.dump(schemas.to_version(cluster.to_dict(), schemas.written_by(version.minor()), texts))


async def fetch(client: Client, prefix: str, say: Callable[[str], None]) -> Cluster:
    """Read the cluster's configuration. Raises ConfigError, also if a component's cannot be read."""
    cluster, _ = await fetch_with_kubelet(client, prefix, say)
    return cluster


async def fetch_with_kubelet(
    client: Client, prefix: str, say: Callable[[str], None], timeout_s: float = 0.0
) -> tuple[Cluster, dict[str, Any]]:
    """Like `fetch`, and also return the kubelets' configuration. Failed requests are repeated for `timeout_s`."""
    words = release_words.of(version.minor())
    say(f"[{prefix}] {words.config_read}")
    say(f"[{prefix}] {words.config_hint}")
    async for _ in patience.Deadline(timeout_s).attempts(_PAUSE_S):
        try:
            return await _read(client)
        except ConfigError as error:
            if not timeout_s or not isinstance(error.__cause__, FAILURES):
                raise
            failure = error
    raise failure


async def _read(client: Client) -> tuple[Cluster, dict[str, Any]]:
    try:
        found = await client.get(resources.CONFIGMAPS, "kube-system", "kubeadm-config")
    except FAILURES as error:
        raise ConfigError(f"failed to get config map: {error}") from error
    cluster = decode(found)
    kubelet = await fetch_component(client, KUBELET)
    proxy = await fetch_component(client, PROXY)
    for warning in recommendations.warnings(cluster, proxy, kubelet):
        _warn(warning)
    return cluster, kubelet


def decode(config_map: k8s.ConfigMap) -> Cluster:
    """Return the configuration in the ConfigMap `kubeadm-config`. Raises ConfigError, also if it is too old."""
    cluster = decode_any_release(config_map)
    check_age(cluster)
    return cluster


def decode_any_release(config_map: k8s.ConfigMap) -> Cluster:
    """Do the same as `decode`, whichever release the configuration names."""
    text = _entry(config_map, "ClusterConfiguration")
    try:
        document = go_yaml.load(text)
        stored_as = document["apiVersion"].removeprefix("kubeadm.k8s.io/")
        if stored_as not in schemas.VERSIONS or schemas.last_reader(stored_as, version.minor()):
            raise ValueError(f'no kind "ClusterConfiguration" is registered for version "{document["apiVersion"]}"')
        cluster = Cluster.from_dict(decoding.decode(document | {"kind": "ClusterConfiguration"}, _warn))
    except (ConfigError, ValueError, KeyError, TypeError, AttributeError) as error:
        why = error if isinstance(error, (ConfigError, ValueError)) else "it is not a complete ClusterConfiguration"
        raise ConfigError(f"failed to decode cluster configuration data: {why}") from error
    return replace(cluster, kubeadm_version=version.git_version())


def _entry(config_map: k8s.ConfigMap, key: str) -> str:
    data = config_map.get("data") or {}
    if key not in data:
        raise ConfigError(
            f"unexpected error when reading {meta.name(config_map)} ConfigMap: {key} key value pair missing"
        )
    return data[key]


async def fetch_component(client: Client, component: Component) -> dict[str, Any]:
    """Read the cluster's configuration of the kubelet or of kube-proxy. It is empty if kube-proxy's is out of reach.

    Raises ConfigError.
    """
    try:
        found = await client.get(resources.CONFIGMAPS, "kube-system", component.config_map)
    except FAILURES as error:
        # kube-proxy may be left out, and a node may not read its configuration.
        if component is PROXY and isinstance(error, ApiError) and error.code in (403, 404):
            _warn(f"Warning: No {PROXY.api_version} config is loaded. Continuing without it: {error}")
            return {}
        raise component.refusal(error) from error
    return decode_component(found, component)


def decode_component(config_map: k8s.ConfigMap, component: Component) -> dict[str, Any]:
    """Return the configuration in a component's ConfigMap. Raises ConfigError."""
    try:
        document = go_yaml.load(_entry(config_map, component.key))
    except (ConfigError, ValueError) as error:
        raise component.refusal(error) from error
    if not isinstance(document, dict) or not document.get("apiVersion") or not document.get("kind"):
        raise component.refusal("kind and apiVersion is mandatory information that must be specified")
    if document["apiVersion"] != component.api_version:
        raise component.refusal(
            f'unsupported apiVersion "{document["apiVersion"]}", you may have to do manual conversion to '
            f'"{component.api_version}" and run kubeadm again'
        )
    return document


def release_named(text: str) -> Release:
    """Return the release for a version or a label. Raises ConfigError."""
    try:
        return releases.parse(documents.resolve_version(text))
    except ValueError:
        raise ConfigError(
            f'version "{text}" doesn\'t match patterns for neither semantic version nor labels (stable, latest, ...)'
        ) from None


def check_age(cluster: Cluster) -> None:
    """Raise ConfigError if the cluster is too old for this kubeadm."""
    release = release_named(cluster.kubernetes_version)
    if against := upgrade_policy.too_old(release, releases.parse(version.git_version())):
        raise ConfigError(against)


async def fetch_or_default(kubeconfig: Path, prefix: str, say: Callable[[str], None]) -> Cluster:
    """Fetch the configuration or return the defaults, because expired certificates must be renewable offline."""
    if not kubeconfig.exists():
        return Cluster(version.git_version())
    try:
        async with cluster_api.connect(kubeconfig, may_use_proxy=True) as client:
            found = await fetch(client, prefix, say)
    except UNREADABLE:
        say(f"[{prefix}] Error reading configuration from the Cluster. Falling back to default configuration")
        found = Cluster(version.git_version())
    say("")
    return found
