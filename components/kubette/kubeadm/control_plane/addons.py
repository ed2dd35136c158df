"""The addons that kubeadm applies, as objects: CoreDNS and kube-proxy (templates in `manifests/addons/`); and what
`kubette up` adds.
"""

import functools
from string import Template
from typing import Any

from kubette.component_base.installation import shipped_files
from kubette.kubeadm.configuration.config import Cluster
from kubette.kubeadm.control_plane import images
from kubette.stdx import go_yaml, mappings


@functools.cache
def templates() -> dict[str, Template]:
    return {path.stem: Template(path.read_text()) for path in (shipped_files.MANIFESTS / "addons").glob("*.yaml")}


def _objects(name: str, values: dict[str, str]) -> list[dict[str, Any]]:
    return [document for document in go_yaml.load_all(templates()[name].substitute(values)) if document]


def coredns(cluster: Cluster) -> list[dict[str, Any]]:
    if cluster.disabled("dns"):
        return []
    image = images.coredns(cluster.kubernetes_version, cluster.image_repository, *cluster.image_of("dns"))
    return _objects("coredns", {"image": image, "dns_domain": cluster.dns_domain, "dns_ip": cluster.dns_ip})


def kube_proxy(cluster: Cluster, server: str, wanted: dict[str, Any]) -> list[dict[str, Any]]:
    """`wanted` is the KubeProxyConfiguration of the configuration file; it overrules ours."""
    if cluster.disabled("proxy"):
        return []
    image = images.component("kube-proxy", cluster.kubernetes_version, cluster.image_repository)
    found = network_policies()
    found += _objects("kube-proxy", {"image": image, "server": server, "pod_subnet": cluster.pod_subnet or '""'})
    if wanted:
        for each in found:
            if each["kind"] == "ConfigMap":
                ours = go_yaml.load(each["data"]["config.conf"])
                each["data"]["config.conf"] = go_yaml.dump(mappings.merged(ours, wanted))
    return found


def proxy_configuration(cluster: Cluster) -> dict[str, Any]:
    """Our KubeProxyConfiguration."""
    found = _objects("kube-proxy", {"image": "", "server": "", "pod_subnet": cluster.pod_subnet or '""'})
    configuration: dict[str, Any] = go_yaml.load(
        next(each for each in found if each["kind"] == "ConfigMap")["data"]["config.conf"]
    )
    return configuration


def network_policies() -> list[dict[str, Any]]:
    """The right of kube-proxy, which is the network plugin's agent too, to read what policies are about."""
    return _objects("network-policies", {})


def storage_class() -> list[dict[str, Any]]:
    """No addon of kubeadm's: a cluster that is set up by hand has none, as upstream's."""
    return _objects("storage-class", {})


def metrics_api(address: str, port: int) -> list[dict[str, Any]]:
    """Nor is this: the APIService of the resource metrics, and the way to their server."""
    return _objects("metrics-api", {"address": address, "port": str(port)})
