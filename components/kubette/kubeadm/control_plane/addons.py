"""Builds CoreDNS, kube-proxy and the add-ons of `kubette up` from the templates in `manifests/addons/`."""

import functools
from collections.abc import Mapping
from string import Template
from typing import cast

from kubette.apimachinery import k8s
from kubette.component_base.installation import shipped_files
from kubette.kubeadm.configuration import component_defaults
from kubette.kubeadm.configuration.config import Cluster
from kubette.kubeadm.control_plane import _proxy_variables, images
from kubette.stdx import go_yaml, ip_family


@functools.cache
def templates() -> dict[str, Template]:
    return {path.stem: Template(path.read_text()) for path in (shipped_files.MANIFESTS / "addons").glob("*.yaml")}


def objects(name: str, values: dict[str, str]) -> list[k8s.KubeObject]:
    """Return the objects of `manifests/addons/<name>.yaml`, with `values` filled in."""
    return [document for document in go_yaml.load_all(templates()[name].substitute(values)) if document]


def coredns(cluster: Cluster) -> list[k8s.KubeObject]:
    if cluster.disabled("dns"):
        return []
    image = images.coredns(cluster.kubernetes_version, cluster.image_repository, *cluster.image_of("dns"))
    return objects("coredns", {"image": image, "dns_domain": cluster.dns_domain, "dns_ip": cluster.dns_ip})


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
    daemon_set["spec"]["template"]["spec"]["containers"][0]["env"] += _proxy_variables.of(environment or {})
    if wanted:
        data = _config_data(found)
        data["config.conf"] = go_yaml.dump(component_defaults.filled(go_yaml.load(data["config.conf"]), wanted))
    return found


def proxy_configuration(cluster: Cluster) -> dict[str, object]:
    """Return our KubeProxyConfiguration."""
    found = objects("kube-proxy", {"image": "", "server": "", "pod_subnet": cluster.pod_subnet or '""'})
    return dict(go_yaml.load(_config_data(found)["config.conf"]))


def _config_data(bodies: list[k8s.KubeObject]) -> dict[str, str]:
    return next(cast(k8s.ConfigMap, body)["data"] for body in bodies if body["kind"] == "ConfigMap")


def network_policies() -> list[k8s.KubeObject]:
    """Return the RBAC objects that kube-proxy needs to enforce network policies."""
    return objects("network-policies", {})


def storage_class() -> list[k8s.KubeObject]:
    """Return the default StorageClass. `kubette up` adds it, because kubeadm does not."""
    return objects("storage-class", {})


def metrics_api(address: str, port: int) -> list[k8s.KubeObject]:
    """Return the APIService of the resource metrics, and the objects that lead to their server."""
    return objects("metrics-api", {"address": address, "family": ip_family.of(address).name, "port": str(port)})
