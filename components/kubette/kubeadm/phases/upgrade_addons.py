"""Upgrades CoreDNS and kube-proxy once all API servers are upgraded, and keeps the user's settings."""

import os
from collections.abc import Sequence
from typing import cast

from kubette.apimachinery import k8s
from kubette.apimachinery.status import ApiError
from kubette.client import resources
from kubette.client.rest import Client
from kubette.kubeadm import cluster_api
from kubette.kubeadm.configuration import config
from kubette.kubeadm.control_plane import addons
from kubette.kubeadm.phases import upload
from kubette.kubeadm.phases.context import Context, subphase
from kubette.kubeadm.upgrade import cluster_state, deployed_dns
from kubette.stdx import go_yaml

_NOUNS = {"coredns": "a DNS server", "kube-proxy": "kube-proxy"}


async def run(context: Context, client: Client, chosen: Sequence[str]) -> None:
    for name in chosen:
        with subphase(f"addon/{name}"):
            if reason := await _reason_to_skip(context, client, name):
                context.say(f"[upgrade/addon] {reason}")
                continue
            bodies = await (_coredns if name == "coredns" else _kube_proxy)(context, client)
            await cluster_api.ensure_all(client, upload.patched(context, bodies))
        context.say(f"[addons] Applied essential addon: {upload.ADDONS[name]}")


async def _reason_to_skip(context: Context, client: Client, name: str) -> str:
    if not context.control_plane:
        return f"Skipping the addon/{name} phase. Not a control plane node."
    if context.cluster.disabled(config.ADDON_SECTIONS[name]):
        return f"Skipping the addon/{name} phase. The addon is disabled."
    if behind := await _behind(context, client):
        return f"Skipping upgrade of addons because control plane instances [{' '.join(behind)}] have not been upgraded"
    if not addons.RESTORES_MISSING.is_in(context.cluster.kubeadm.minor) and await _config_map(client, name) is None:
        return (
            f'the ConfigMap "{name}" in the namespace "kube-system" was not found. '
            f"Assuming that {_NOUNS[name]} was not deployed for this cluster."
        )
    return ""


async def _behind(context: Context, client: Client) -> list[str]:
    """Return the machines whose API server runs another release. In a dry run, this one counts as upgraded."""
    servers = (await cluster_state.read(client)).components.get("kube-apiserver", {})
    nodes = [node for tag, nodes in servers.items() if tag != context.cluster.kubernetes_version for node in nodes]
    return sorted(node for node in nodes if not (context.dry_run and node == context.local.node_name))


async def _config_map(client: Client, name: str) -> k8s.ConfigMap | None:
    """Return an add-on's ConfigMap, or None if it has been deleted or never made."""
    try:
        return await client.get(resources.CONFIGMAPS, "kube-system", name)
    except ApiError as error:
        if error.code != 404:
            raise
        return None


async def _kube_proxy(context: Context, client: Client) -> list[k8s.KubeObject]:
    found = await _config_map(client, "kube-proxy")
    context.proxy_configuration = go_yaml.load(found["data"]["config.conf"]) if found else {}
    server = f"https://{context.local.endpoint(context.cluster)}"
    return addons.kube_proxy(context.cluster, server, context.proxy_configuration, os.environ)


async def _coredns(context: Context, client: Client) -> list[k8s.KubeObject]:
    """Return the new release's CoreDNS, with the current Corefile and number of replicas. Raises ConfigError."""
    bodies = addons.coredns(context.cluster)
    stored = await _config_map(client, "coredns")
    deployed = await deployed_dns.deployment(client)
    may_replace = await deployed_dns.may_replace(client, context.cluster)
    for body in bodies:
        if body["kind"] == "ConfigMap" and stored:
            cast(k8s.ConfigMap, body)["data"] = stored["data"]
        if body["kind"] == "Deployment" and deployed:
            cast(k8s.Deployment, body)["spec"]["replicas"] = deployed["spec"]["replicas"]
    return [body for body in bodies if may_replace or body["kind"] != "Deployment"]
