"""Pure: decides whether a range may be deleted. Every Service address must remain in some range."""

import ipaddress
from collections.abc import Iterable, Sequence

from kubette.apimachinery import k8s, meta
from kubette.kube_controller_manager.objects import spec
from kubette.stdx import ip_family

Network = ipaddress.IPv4Network | ipaddress.IPv6Network

FINALIZER = "networking.k8s.io/service-cidr-finalizer"
READY: k8s.Condition = {"type": "Ready", "status": "True", "reason": "", "message": "Kubernetes Service CIDR is ready"}
TERMINATING: k8s.Condition = {
    "type": "Ready",
    "status": "False",
    "reason": "Terminating",
    "message": (
        "There are still IPAddresses referencing the ServiceCIDR, please remove them or create a new ServiceCIDR"
    ),
}
MANAGED_BY = ("ipaddress.kubernetes.io/managed-by", "ipallocator.k8s.io")


def networks(one: k8s.ServiceCIDR) -> list[Network]:
    return [ipaddress.ip_network(cidr) for cidr in spec(one).get("cidrs") or ()]


def is_free(going: k8s.ServiceCIDR, others: Sequence[k8s.ServiceCIDR], addresses: Iterable[k8s.IPAddress]) -> bool:
    """Return whether every Service address in `going` is also in one of the `others`, which remain."""
    left = [network for one in others for network in networks(one)]
    held = networks(going)
    if all(_is_covered(network, left) for network in held):
        return True
    key, value = MANAGED_BY
    of_services = (ipaddress.ip_address(meta.name(one)) for one in addresses if meta.labels(one).get(key) == value)
    for ip in of_services:
        is_held = any(ip in network for network in held)
        if is_held and not any(ip in other for other in left):
            return False
    return True


def _is_covered(network: ip_family.Network, others: Sequence[ip_family.Network]) -> bool:
    return any(_within(network, other) for other in others)


def _within(inner: Network, outer: Network) -> bool:
    return inner.version == outer.version and inner.subnet_of(outer)  # type: ignore[arg-type]
