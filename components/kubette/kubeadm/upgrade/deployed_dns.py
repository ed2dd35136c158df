"""Checks the cluster's CoreDNS before a phase replaces it (upstream: phases/addons/dns).

An upgrade's preflight has found the same faults, but here the user cannot ignore them.
"""

from kubette.api import changes
from kubette.apimachinery import k8s, meta
from kubette.client import resources
from kubette.client.rest import Client
from kubette.component_base import logs
from kubette.kubeadm.configuration.config import Cluster, ConfigError
from kubette.kubeadm.upgrade import cluster_state, corefile_migration

_KEEPS_UNKNOWN_COREDNS = changes.Change(38)  # Before, the phase failed.

log = logs.logger(__name__)


async def deployment(client: Client) -> k8s.Deployment | None:
    """Return the cluster's DNS Deployment, whatever its name. Raises ConfigError if there are several."""
    found, _ = await client.list_all(resources.DEPLOYMENTS, "kube-system", label_selector="k8s-app=kube-dns")
    if len(found) > 1:
        raise ConfigError(f"multiple DNS addon deployments found: [{' '.join(map(meta.name, found))}]")
    return found[0] if found else None


async def may_replace(client: Client, cluster: Cluster) -> bool:
    """Return whether kubeadm knows the way from the running CoreDNS to its own. Raises ConfigError."""
    corefile, tags = await cluster_state.corefile_and_tags(client)
    if corefile is None:
        lead = "unable to fetch CoreDNS current installed version and ConfigMap."
        raise ConfigError(f"{lead}: unable to find the CoreDNS Corefile data")
    if not any(tags):
        return True
    tag = tags[0]
    try:
        corefile_migration.steps(tag, cluster.migrated_dns_tag, cluster.kubeadm)
    except ValueError as error:
        if not _KEEPS_UNKNOWN_COREDNS.is_in(cluster.kubeadm.minor):
            raise ConfigError(f"unable to get list of changes to the configuration.: {error}") from error
        way = f'"{tag.lstrip("v")}" and "{cluster.migrated_dns_tag.lstrip("v")}"'
        log.line("W", f"unable to get list of changes to the CoreDNS configuration between {way}: {error}")
        log.line(
            "W",
            f"the CoreDNS Configuration was not migrated: unable to migrate CoreDNS ConfigMap: start version '{tag}' "
            "not supported. The existing CoreDNS Corefile configuration has been retained.",
        )
        return False
    return True
