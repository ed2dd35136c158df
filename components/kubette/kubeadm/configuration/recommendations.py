"""Pure: warns of settings of the kubelet and kube-proxy that differ from kubeadm's (upstream: componentconfigs)."""

from collections.abc import Iterator, Mapping

from kubette.api import changes
from kubette.kubeadm.configuration import kubelet_config
from kubette.kubeadm.configuration.config import Cluster
from kubette.stdx import go_addresses, ip_family

_KUBELET_FIELDS = (
    "staticPodPath",
    "clusterDNS",
    "clusterDomain",
    "authentication.x509.clientCAFile",
    "authentication.anonymous.enabled",
    "authorization.mode",
    "authentication.webhook.enabled",
    "healthzBindAddress",
    "healthzPort",
)


def warnings(cluster: Cluster, proxy: Mapping[str, object], kubelet: Mapping[str, object]) -> Iterator[str]:
    """Yield a warning for each field that is set to something else than kubeadm would choose."""
    yield from _proxy_warnings(cluster, proxy)
    for_proxy = {
        "clusterCIDR": cluster.pod_subnet,
        "clientConnection.kubeconfig": "/var/lib/kube-proxy/kubeconfig.conf",
    }
    yield from _differences("KubeProxyConfiguration", for_proxy, proxy)
    defaults = kubelet_config.kubelet_configuration(cluster)
    for_kubelet = {path: _field(defaults, path) for path in _KUBELET_FIELDS}
    yield from _differences("KubeletConfiguration", for_kubelet | {"readOnlyPort": 0}, kubelet)


def _proxy_warnings(cluster: Cluster, proxy: Mapping[str, object]) -> Iterator[str]:
    kind = "KubeProxyConfiguration"
    address = str(proxy.get("bindAddress") or "")
    if not changes.CHECKS_PROXY_ADDRESS_AND_MODE.is_in(cluster.kubeadm.minor):
        if address != ip_family.IPV4.any_address:  # Our kube-proxy keeps IPv4's wildcard in an IPv6 cluster too.
            yield from _differences(kind, {"bindAddress": ip_family.of(cluster.dns_ip).any_address}, proxy)
        return
    if parsed := go_addresses.sloppy_ip_or_none(address):
        yield from _differences(kind, {"bindAddress": ip_family.of(str(parsed)).any_address}, proxy)
    elif address:
        yield f'The bindAddress "{address}" in "{kind}" is not a valid IP address'
    if proxy.get("mode") == "ipvs":
        yield (
            f'The "{kind}" field "mode" is set to "ipvs" which has been deprecated since version v1.35. For newer '
            'Linux kernel versions, we recommend using the "nftables" mode, which has been GA since v1.33. For older '
            'Linux kernel versions, you can use the "iptables" mode which is still the default one.'
        )


def _differences(kind: str, recommended: Mapping[str, object], document: Mapping[str, object]) -> Iterator[str]:
    for path, value in recommended.items():
        given = _field(document, path)
        if value != "" and given not in (None, "", value):
            yield (
                f'The recommended value for "{path}" in "{kind}" is: {_shown(value)}; '
                f"the provided value is: {_shown(given)}"
            )


def _field(document: object, path: str) -> object:
    for name in path.split("."):
        document = document.get(name) if isinstance(document, Mapping) else None
    return document


def _shown(value: object) -> str:
    if isinstance(value, list):
        return f"[{' '.join(map(str, value))}]"
    return str(value).lower() if isinstance(value, bool) else str(value)
