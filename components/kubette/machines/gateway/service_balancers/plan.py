"""Pure: which Services get a load balancer, and which address."""

import ipaddress
from collections.abc import Collection, Sequence

from kubette.apimachinery import k8s, meta
from kubette.component_base.node import load_balancer_network
from kubette.stdx import ip_family
from kubette.stdx.mappings import get_in

FINALIZER = "service.kubernetes.io/load-balancer-cleanup"


class NoAddressError(Exception):
    """A Service cannot get an address. The text is for its event."""


def wants_load_balancer(service: k8s.Service) -> bool:
    """Return whether the Service needs our load balancer. One with a class belongs to that class's controller."""
    return service["spec"].get("type") == "LoadBalancer" and not service["spec"].get("loadBalancerClass")


def needs_cleanup(service: k8s.Service) -> bool:
    if FINALIZER not in meta.finalizers(service) or service["spec"].get("loadBalancerClass"):
        return False
    return meta.is_being_deleted(service) or not wants_load_balancer(service)


def ingress_of(service: k8s.Service) -> list[k8s.LoadBalancerIngress]:
    return list(get_in(service, "status", "loadBalancer", "ingress") or ())


def address_of(service: k8s.Service, network: ipaddress.IPv4Network = load_balancer_network.NETWORK) -> str:
    """Return the address on the host that a gateway gave to the Service, or an empty string."""
    addresses = {load_balancer_network.on_host(each.get("ip") or "") for each in ingress_of(service)}
    if not wants_load_balancer(service) or len(addresses) != 1:
        return ""
    address = addresses.pop()
    return address if load_balancer_network.contains(network, address) else ""


def has_foreign_status(service: k8s.Service) -> bool:
    """Return whether another controller, such as MetalLB, has given the Service an address."""
    return bool(ingress_of(service)) and not address_of(service)


def belongs_to_metallb(service: k8s.Service) -> bool:
    """Return whether this is the Service of MetalLB's webhook, which its manifests and its chart both have."""
    return "metallb" in meta.key(service) and meta.name(service).endswith("webhook-service")


def choose_address(service: k8s.Service, block: ipaddress.IPv4Network, taken: Collection[str]) -> str:
    """Return the address that the Service should have. `taken` has those of the other Services.

    An address from another block is replaced: a fork starts with the Services of its original.
    """
    requested = load_balancer_network.on_host(service["spec"].get("loadBalancerIP") or "")
    if requested:
        if not load_balancer_network.contains(block, requested):
            raise NoAddressError(f"loadBalancerIP {requested} is not in this cluster's range {block}")
        if requested in taken:
            raise NoAddressError(f"loadBalancerIP {requested} belongs to another Service")
        return requested
    current = address_of(service, block)
    if current:
        return current
    for address in map(str, block.hosts()):
        if address not in taken:
            return address
    raise NoAddressError(f"all addresses of {block} are in use")


def status_with(address: str, families: Sequence[str] = ()) -> k8s.ServiceStatus:
    ips = [load_balancer_network.in_family(address, ip_family.BY_NAME[name]) for name in families] or [address]
    # With VIP, kube-proxy serves the address inside the cluster.
    return {"loadBalancer": {"ingress": [{"ip": ip, "ipMode": "VIP"} for ip in ips]}}
