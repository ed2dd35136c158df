"""The ClusterConfiguration that a running cluster keeps in its ConfigMap `kubeadm-config`."""

from collections.abc import Callable, Mapping
from pathlib import Path

from kubette.api import releases
from kubette.apimachinery.status import ApiError
from kubette.client import resources
from kubette.client.kubeconfig import KubeconfigError
from kubette.client.rest import Client
from kubette.client.transport import TransportError
from kubette.component_base import version
from kubette.kubeadm import cluster_api, release_words
from kubette.kubeadm.configuration import schemas, timeouts
from kubette.kubeadm.configuration.config import Cluster, ConfigError
from kubette.kubeadm.upgrade import upgrade_policy
from kubette.stdx import go_yaml

# What keeps the configuration from who asks for it: a cluster that is away, too old, or no longer kubeadm's.
UNREADABLE = (ApiError, TransportError, KubeconfigError, ConfigError, OSError, TimeoutError, ValueError, KeyError)


def stored(cluster: Cluster, waits: Mapping[str, float]) -> str:
    """Return the ClusterConfiguration as YAML, in the version that this release writes."""
    texts = {name: timeouts.text(wait_s) for name, wait_s in waits.items()}
    return go_yaml.dump(schemas.to_version(cluster.to_dict(), schemas.written_by(version.major_minor()[1]), texts))


async def fetch(client: Client, prefix: str, say: Callable[[str], None]) -> Cluster:
    """Read the cluster's configuration. Raises ConfigError if the cluster is too old for this kubeadm."""
    words = release_words.of(version.major_minor()[1])
    say(f"[{prefix}] {words.config_read}")
    found = await client.get(resources.CONFIGMAPS, "kube-system", "kubeadm-config")
    say(f"[{prefix}] {words.config_hint}")
    cluster = Cluster.from_dict(go_yaml.load(found["data"]["ClusterConfiguration"]))
    check_age(cluster)
    return cluster


def check_age(cluster: Cluster) -> None:
    """Raise ConfigError if the cluster is too old for this kubeadm."""
    against = upgrade_policy.too_old(releases.parse(cluster.kubernetes_version), releases.parse(version.git_version()))
    if against:
        raise ConfigError(against)


async def fetch_or_default(kubeconfig: Path, prefix: str, say: Callable[[str], None]) -> Cluster:
    """Fetch the configuration or return the defaults, because expired certificates must be renewable offline."""
    if not kubeconfig.exists():
        return Cluster(version.git_version())
    try:
        async with cluster_api.connect(kubeconfig) as client:
            found = await fetch(client, prefix, say)
    except UNREADABLE:
        say(f"[{prefix}] Error reading configuration from the Cluster. Falling back to default configuration")
        found = Cluster(version.git_version())
    say("")
    return found
