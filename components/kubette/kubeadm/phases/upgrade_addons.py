"""Upgrades CoreDNS and kube-proxy once all API servers are upgraded, and keeps the user's settings."""

import os
from collections.abc import Sequence
from typing import cast

from kubette.apimachinery import k8s
from kubette.apimachinery.status import ApiError
from kubette.client import resources
from kubette.client.rest import Client
from kubette.kubeadm import cluster_api
from kubette.kubeadm.configuration.config import Cluster
from kubette.kubeadm.control_plane import addons
from kubette.kubeadm.phases import upload
from kubette.kubeadm.phases.context import Context
from kubette.kubeadm.upgrade import cluster_state
from kubette.stdx import go_yaml

_NOUNS = {"coredns": "a DNS server", "kube-proxy": "kube-proxy"}
_SECTIONS = {"coredns": "dns", "kube-proxy": "proxy"}


async def run(context: Context, client: Client, chosen: Sequence[str]) -> None:
    if not context.control_plane:
        for name in chosen:
            context.say(f"[upgrade/addon] Skipping the addon/{name} phase. Not a control plane node.")
        return
    behind = await _behind(context, client)
    if behind:
        context.say(
            f"[upgrade/addon] Skipping upgrade of addons because control plane instances [{' '.join(behind)}] have "
            "not been upgraded"
        )
        return
    for name in chosen:
        if context.cluster.disabled(_SECTIONS[name]):
            context.say(f"[upgrade/addon] Skipping the addon/{name} phase. The addon is disabled.")
            continue
        if await _config_map(client, name) is None:
            context.say(
                f'[upgrade/addon] the ConfigMap "{name}" in the namespace "kube-system" was not found. '
                f"Assuming that {_NOUNS[name]} was not deployed for this cluster."
            )
            continue
        bodies = await _coredns(context.cluster, client) if name == "coredns" else await _kube_proxy(context, client)
        await cluster_api.ensure_all(client, upload.patched(context, bodies))
        context.say(f"[addons] Applied essential addon: {upload.ADDONS[name]}")


async def _behind(context: Context, client: Client) -> list[str]:
    """Return the machines whose API server runs another release. In a dry run, this one counts as upgraded."""
    servers = (await cluster_state.read(client)).components.get("kube-apiserver", {})
    nodes = [
        node for tag, nodes in sorted(servers.items()) if tag != context.cluster.kubernetes_version for node in nodes
    ]
    return [node for node in nodes if not (context.dry_run and node == context.local.node_name)]


async def _config_map(client: Client, name: str) -> k8s.ConfigMap | None:
    """Return an add-on's ConfigMap, or None if init skipped the add-on."""
    try:
        return await client.get(resources.CONFIGMAPS, "kube-system", name)
    except ApiError as error:
        if error.code != 404:
            raise
        return None


async def _kube_proxy(context: Context, client: Client) -> list[k8s.KubeObject]:
    found = await client.get(resources.CONFIGMAPS, "kube-system", "kube-proxy")
    context.proxy_configuration = go_yaml.load(found["data"]["config.conf"])
    server = f"https://{context.local.endpoint(context.cluster)}"
    return addons.kube_proxy(context.cluster, server, context.proxy_configuration, os.environ)


async def _coredns(cluster: Cluster, client: Client) -> list[k8s.KubeObject]:
    """Return the new release's CoreDNS, with the current Corefile and number of replicas."""
    bodies = addons.coredns(cluster)
    for body in bodies:
        if body["kind"] == "ConfigMap":
            stored = await client.get(resources.CONFIGMAPS, "kube-system", body["metadata"]["name"])
            cast(k8s.ConfigMap, body)["data"] = stored["data"]
        if body["kind"] == "Deployment":
            deployments, _ = await client.list_all(
                resources.DEPLOYMENTS, "kube-system", field_selector=f"metadata.name={body['metadata']['name']}"
            )
            for current in deployments:
                cast(k8s.Deployment, body)["spec"]["replicas"] = current["spec"]["replicas"]
    return bodies
