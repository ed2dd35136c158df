"""Finds the pods whose NetworkPolicies are Calico's to enforce.

Calico has policies of its own, which can allow what a NetworkPolicy does not. So a second set of rules would drop
traffic that passes on a real cluster. Pods that started before Calico are not on its network, and keep our rules.
"""

import socket

from kubette.kube_proxy.network_policy import Rules
from kubette.stdx.netlink import Netlink

_DEVICE_PREFIX = "cali"  # Calico routes each pod's address to a device of its own.


def without_its_pods(rules: Rules) -> Rules:
    """Return the rules of the pods that Calico has not attached. Raises OSError."""
    devices = {index for index, name in socket.if_nameindex() if name.startswith(_DEVICE_PREFIX)}
    if not devices:
        return rules
    with Netlink() as netlink:
        attached = netlink.destinations_behind(devices)
    ingress = {address: allowed for address, allowed in rules.ingress.items() if address not in attached}
    egress = {address: allowed for address, allowed in rules.egress.items() if address not in attached}
    return Rules(ingress, egress)
