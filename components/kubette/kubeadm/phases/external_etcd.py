"""Checks that an external etcd responds and is new enough (upstream: ExternalEtcdVersion in preflight/checks.go)."""

import re
from collections.abc import AsyncIterator
from pathlib import Path

from kubette.api import changes
from kubette.client.kubeconfig import ClientConfig
from kubette.client.rest import FAILURES
from kubette.component_base import logs
from kubette.kubeadm import cluster_api
from kubette.kubeadm.configuration.config import Cluster

_PATIENCE_S = 15.0

log = logs.logger(__name__)


async def problems(cluster: Cluster) -> AsyncIterator[str]:
    """Yield the problems of each endpoint of an external etcd."""
    if not cluster.etcd_external:
        return
    log.line("I", "validating the external etcd version", level=1)
    ca = cluster.etcd_external.get("caFile") or ""
    cert = cluster.etcd_external.get("certFile") or ""
    key = cluster.etcd_external.get("keyFile") or ""
    pair = f"certificate and key pair {cert}, {key}"
    for path, what in ((ca, f"server certificate {ca}"), (cert, pair), (key, pair)):
        if path and not Path(path).exists():
            yield f"couldn't load external etcd's {what}: open {path}: no such file or directory"
            return
    least = changes.oldest_external_etcd(cluster.kubeadm)
    for endpoint in cluster.etcd_external.get("httpEndpoints") or cluster.etcd_external["endpoints"]:
        try:
            async with cluster_api.connect(
                ClientConfig(endpoint.rstrip("/"), ca_file=ca, cert_file=cert, key_file=key), may_use_proxy=True
            ) as client:
                found = str((await cluster_api.reachable(client, _PATIENCE_S)).get("etcdserver"))
        except FAILURES as error:
            yield str(error)
            continue
        if _numbers(found) < _numbers(least):
            yield f"this version of kubeadm only supports external etcd version >= {least}. Current version: {found}"


def _numbers(version: str) -> list[int]:
    return [int(number) for number in re.findall(r"\d+", version.partition("-")[0])]
