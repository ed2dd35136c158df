"""Builds CoreDNS, kube-proxy and the add-ons of `kubette up` from the templates in `manifests/addons/`."""

import functools
import re
from collections.abc import Mapping
from string import Template
from typing import cast

from kubette.api import changes
from kubette.apimachinery import k8s
from kubette.component_base.installation import shipped_files
from kubette.kubeadm.configuration import checksums, component_defaults
from kubette.kubeadm.configuration.config import Cluster
from kubette.kubeadm.control_plane import images, proxy_variables
from kubette.stdx import go_yaml, ip_family

_NAMES_PROXY_MODE = changes.Change(37)  # Its kube-proxy warns of an empty mode, because the default is going to change.
# Only `disabled` in the configuration keeps an upgrade from installing an add-on. Before, a missing ConfigMap did too.
RESTORES_MISSING = changes.Change(32)


@functools.cache
def templates() -> dict[str, Template]:
    return {path.stem: Template(path.read_text()) for path in (shipped_files.MANIFESTS / "addons").glob("*.yaml")}


def objects(name: str, values: dict[str, str]) -> list[k8s.KubeObject]:
    """Return the objects of `manifests/addons/<name>.yaml`, with `values` filled in."""
    return [document for document in go_yaml.load_all(templates()[name].substitute(values)) if document]


def coredns(cluster: Cluster) -> list[k8s.KubeObject]:
    if cluster.disabled("dns"):
        return []
    values = {"image": cluster.dns_image, "dns_domain": cluster.dns_domain, "dns_ip": cluster.dns_ip}
    found = objects("coredns", values)
    if not changes.DNS_DOES_NOT_CACHE_CLUSTER.is_in(cluster.kubeadm.minor):
        data = _config_map(found)["data"]
        data["Corefile"] = re.sub(r"(cache 30) \{[^}]*\}", r"\1", data["Corefile"])
    if not changes.PROBES_NAME_THEIR_PORTS.is_in(cluster.kubeadm.minor):
        deployment = next(cast(k8s.Deployment, body) for body in found if body["kind"] == "Deployment")
        _number_probe_ports(deployment["spec"]["template"]["spec"]["containers"][0])
    return found


def _number_probe_ports(container: k8s.Container) -> None:
    """Let the probes give their ports as numbers, and remove those ports from the container's list."""
    numbers = {port["name"]: port["containerPort"] for port in container["ports"] if port["name"].endswith("-probe")}
    container["ports"] = [port for port in container["ports"] if port["name"] not in numbers]
    for probe in (container["livenessProbe"], container["readinessProbe"], container["startupProbe"]):
        probe["httpGet"]["port"] = numbers[str(probe["httpGet"]["port"])]


def kube_proxy(
    cluster: Cluster, server: str, wanted: Mapping[str, object], environment: Mapping[str, str] | None = None
) -> list[k8s.KubeObject]:
    """Return kube-proxy's objects. `wanted` is the user's KubeProxyConfiguration, which overrides ours.

    Its pods get the proxy variables of `environment`.
    """
    if cluster.disabled("proxy"):
        return []
    image = images.component("kube-proxy", cluster.kubernetes_version, cluster.image_repository)
    found = network_policies()
    found += objects("kube-proxy", {"image": image, "server": server, "pod_subnet": cluster.pod_subnet or '""'})
    daemon_set = next(cast(k8s.DaemonSet, body) for body in found if body["kind"] == "DaemonSet")
    daemon_set["spec"]["template"]["spec"]["containers"][0]["env"] += proxy_variables.of(environment or {})
    data = _config_map(found)["data"]
    defaults = proxy_configuration(cluster)
    settings = component_defaults.filled(defaults, wanted)
    data["config.conf"] = go_yaml.dump(settings)
    if settings == defaults:
        checksums.sign(_config_map(found))
    return found


def proxy_configuration(cluster: Cluster) -> dict[str, object]:
    """Return our KubeProxyConfiguration."""
    found = objects("kube-proxy", {"image": "", "server": "", "pod_subnet": cluster.pod_subnet or '""'})
    settings = dict(go_yaml.load(_config_map(found)["data"]["config.conf"]))
    if _NAMES_PROXY_MODE.is_in(cluster.kubeadm.minor):
        settings["mode"] = "iptables"
    return settings


def _config_map(bodies: list[k8s.KubeObject]) -> k8s.ConfigMap:
    return next(cast(k8s.ConfigMap, body) for body in bodies if body["kind"] == "ConfigMap")


def network_policies() -> list[k8s.KubeObject]:
    """Return the RBAC objects that kube-proxy needs to enforce network policies."""
    return objects("network-policies", {})


def storage_class() -> list[k8s.KubeObject]:
    """Return the default StorageClass and the shared one. `kubette up` adds them, because kubeadm does not."""
    return objects("storage-class", {})


def metrics_api(address: str, port: int) -> list[k8s.KubeObject]:
    """Return the APIService of the resource metrics, and the objects that lead to their server."""
    return objects("metrics-api", {"address": address, "family": ip_family.of(address).name, "port": str(port)})
