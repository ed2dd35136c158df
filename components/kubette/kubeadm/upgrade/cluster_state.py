"""Reads the versions and the health of a cluster's components (upstream: phases/upgrade/health.go)."""

import asyncio
from pathlib import Path

from kubette.api import releases
from kubette.apimachinery import k8s, meta
from kubette.client import resources
from kubette.client.rest import Client
from kubette.component_base import version
from kubette.kubeadm.configuration import config
from kubette.kubeadm.control_plane import images
from kubette.kubeadm.upgrade.upgrade_policy import State
from kubette.stdx import go_yaml
from kubette.stdx.mappings import get_in

STATIC_PODS = ("etcd", "kube-apiserver", "kube-controller-manager", "kube-scheduler")
_CONTROL_PLANE_LABEL = "node-role.kubernetes.io/control-plane"


async def read(client: Client) -> State:
    """Return the versions that the cluster's components and kubelets run."""
    async with asyncio.TaskGroup() as group:
        info = group.create_task(client.request("GET", "/version"))
        nodes = group.create_task(client.list_all(resources.NODES, ""))
        pods = group.create_task(client.list_all(resources.PODS, "kube-system", label_selector="tier=control-plane"))
        deployments = group.create_task(
            client.list_all(resources.DEPLOYMENTS, "kube-system", label_selector="k8s-app=kube-dns")
        )
    components: dict[str, dict[str, list[str]]] = {}
    for pod in sorted(pods.result()[0], key=meta.name):
        component = pod["metadata"]["labels"].get("component", "")
        if component in STATIC_PODS:
            components.setdefault(component, {}).setdefault(_tag(pod["spec"]), []).append(pod["spec"]["nodeName"])
    components["CoreDNS"] = {_tag(each["spec"]["template"]["spec"]): [""] for each in deployments.result()[0]}
    kubelets: dict[str, list[str]] = {}
    for node in sorted(nodes.result()[0], key=meta.name):
        kubelets.setdefault(get_in(node, "status", "nodeInfo", "kubeletVersion") or "", []).append(meta.name(node))
    return State(
        releases.parse(info.result()["gitVersion"]), releases.parse(version.git_version()), components, kubelets
    )


def _tag(pod_spec: k8s.PodSpec) -> str:
    return images.tag_of(pod_spec["containers"][0]["image"])


async def unhealthy(client: Client) -> list[tuple[str, str]]:
    """Return the name and the message of each failed check that forbids an upgrade."""
    found = []
    nodes, _ = await client.list_all(resources.NODES, "", label_selector=_CONTROL_PLANE_LABEL)
    not_ready = [meta.name(node) for node in nodes if meta.condition(node, "Ready") and not is_ready(node)]
    if not_ready:
        found.append(
            ("ControlPlaneNodesReady", f"there are NotReady control-planes in the cluster: [{' '.join(not_ready)}]")
        )
    manifests = [f"{config.MANIFESTS_DIR}/{name}.yaml" for name in STATIC_PODS[1:]]
    missing = [path for path in manifests if not Path(path).exists()]
    if missing:
        found.append(("StaticPodManifest", f"manifest files not found: [{' '.join(missing)}]"))
    return found


async def corefile_and_tags(client: Client) -> tuple[str | None, list[str]]:
    """Return the Corefile, which is None if its ConfigMap lacks it, and the image tag of each DNS Deployment."""
    found, _ = await client.list_all(resources.CONFIGMAPS, "kube-system", field_selector="metadata.name=coredns")
    if not found:
        return "", []  # Upstream then looks for no Deployment, and refuses the unknown version.
    deployments, _ = await client.list_all(resources.DEPLOYMENTS, "kube-system", label_selector="k8s-app=kube-dns")
    tags = [_tag(each["spec"]["template"]["spec"]) for each in deployments]
    return found[0].get("data", {}).get("Corefile"), tags


def is_ready(body: k8s.Node | k8s.Pod) -> bool:
    """Return whether the condition Ready is true."""
    return meta.is_condition_true(body, "Ready")


async def config_versions(client: Client) -> dict[str, str]:
    """Return the versions of the stored configurations of kube-proxy and the kubelet, by API group."""
    found = {}
    for name, key in (("kube-proxy", "config.conf"), ("kubelet-config", "kubelet")):
        bodies, _ = await client.list_all(resources.CONFIGMAPS, "kube-system", field_selector=f"metadata.name={name}")
        if not bodies:
            continue  # kube-proxy may be left out
        body = bodies[0]
        group, _, api_version = go_yaml.load(body["data"][key])["apiVersion"].rpartition("/")
        found[group] = api_version
    return found
