"""Creates the cluster's switch and connects machines to it, with netlink instead of the `ip` program.

The switch is a network namespace of its own with the bridge `switch0`; a machine's `eth0` is one end of a veth pair,
the other end is a port of that bridge. The functions act on the network namespace of the calling thread, or on the one
whose socket they are given.
"""

import contextlib
import errno
from collections.abc import Sequence
from pathlib import Path

from kubette.component_base.node import load_balancer_network
from kubette.machines import spec
from kubette.stdx import ip_family
from kubette.stdx.ip_family import IPV4, IPV6
from kubette.stdx.netlink import LOOPBACK, TABLE_LOCAL, Netlink, split_network

BRIDGE = "switch0"
# A bridge without its own MAC address uses the lowest one among its ports. If that machine went away, the others would
# lose their gateway until they resolved it again.
BRIDGE_MAC_ADDRESS = "02:6b:00:a8:38:01"

# The switch routes between pod networks, and sends no ICMP redirects. rp_filter is off, because it would drop
# what comes from a plugin's pod, to which the gateway withholds the route.
SWITCH_SYSCTLS = {
    "ipv4/ip_forward": "1",
    "ipv4/conf/all/send_redirects": "0",
    "ipv4/conf/default/send_redirects": "0",
    "ipv4/conf/all/rp_filter": "0",
    "ipv4/conf/default/rp_filter": "0",
}
# What kubeadm's preflight asks of a machine, and the same rules for redirects. rp_filter is loose, because a reply
# may take another path.
MACHINE_SYSCTLS = {
    "ipv4/ip_forward": "1",
    "ipv4/conf/all/accept_redirects": "0",
    "ipv4/conf/default/accept_redirects": "0",
    "ipv4/conf/all/rp_filter": "2",
    "ipv4/conf/default/rp_filter": "2",
    "ipv4/ping_group_range": "0 0",
}
# Without duplicate address detection, a link-local address can be used at once. A router needs it to find neighbours.
IPV6_SYSCTLS = {
    "ipv6/conf/all/disable_ipv6": "0",
    "ipv6/conf/all/forwarding": "1",
    "ipv6/conf/default/accept_dad": "0",
    "ipv6/conf/eth0/accept_dad": "0",
}


def hardware_address(text: str) -> bytes:
    return bytes.fromhex(text.replace(":", ""))


def write_sysctls(settings: dict[str, str]) -> None:
    for name, value in settings.items():
        with contextlib.suppress(OSError):  # The kernel may lack this option.
            Path("/proc/sys/net", name).write_text(value)


def build_switch(cluster: spec.Cluster) -> None:
    """Make the bridge with the gateway's addresses, in the current network namespace."""
    write_sysctls(SWITCH_SYSCTLS | (IPV6_SYSCTLS if IPV6 in cluster.families else {}))
    with Netlink() as netlink:
        netlink.set_up(LOOPBACK)
        netlink.add_bridge(BRIDGE)
        bridge = netlink.existing_index(BRIDGE)
        netlink.set_hardware_address(bridge, hardware_address(BRIDGE_MAC_ADDRESS))
        for address, network in zip(cluster.switch_addresses, cluster.networks, strict=True):
            netlink.add_address(bridge, address, network.prefixlen)
        netlink.add_address(bridge, cluster.load_balancer_address, cluster.families[0].bits, is_source=False)
        netlink.set_up(bridge)
        # A packet for a Service address leaves a machine only while kube-proxy is starting and has no rules for it. The
        # switch resets such a connection. Otherwise it would hang until its timeout, even after the rules exist.
        for services in ip_family.listed(cluster.service_network):
            netlink.add_local_route(*split_network(services))


def port_name(machine: spec.Machine) -> str:
    """Return the bridge's port of a machine (15 characters at most)."""
    return f"port{machine.index}"


def connect(switch: Netlink, machine: spec.Machine, pid: int) -> None:
    """Join the switch and the network namespace of `pid` with a veth pair, whose end there is eth0."""
    port = port_name(machine)
    # The kernel removes a dead machine's network asynchronously. Its port may still be in the way, or vanish right now.
    try:
        switch.delete(port)
    except OSError as error:
        if error.errno != errno.ENODEV:
            raise
    switch.add_veth(port, "eth0", f"/proc/{pid}/ns/net")
    switch.set_up(switch.existing_index(port), master=switch.existing_index(BRIDGE))


def configure(cluster: spec.Cluster, machine: spec.Machine, addresses: Sequence[str] = ()) -> None:
    """Give the machine these addresses, or else its own, and a default route. Call it in the machine's network."""
    write_sysctls(MACHINE_SYSCTLS | (IPV6_SYSCTLS if IPV6 in cluster.families else {}))
    with Netlink() as netlink:
        netlink.set_up(LOOPBACK)
        eth0 = netlink.existing_index("eth0")
        netlink.set_hardware_address(eth0, hardware_address(machine.mac_address))
        for address, network in zip(addresses or machine.addresses, cluster.networks, strict=True):
            broadcast = str(network.broadcast_address) if network.version == 4 else ""
            netlink.add_address(eth0, address, network.prefixlen, broadcast)
        netlink.set_up(eth0)
        # A machine needs a default route: the kernel routes before it rewrites a service address.
        for gateway in cluster.switch_addresses:
            netlink.add_route(ip_family.of(gateway).any_address, 0, eth0, gateway)
        # The same holds for the addresses of load balancers, which would otherwise be the machine's own loopback.
        gateway = IPV4.first(cluster.switch_addresses)
        netlink.add_route(*split_network(str(load_balancer_network.NETWORK)), eth0, gateway, TABLE_LOCAL)


def replace_route(netlink: Netlink, destination: str, gateway: str) -> None:
    netlink.add_route(*split_network(destination), 0, gateway)


def delete_route(netlink: Netlink, destination: str) -> None:
    """Remove a route; one that is gone already is fine."""
    with contextlib.suppress(OSError):
        netlink.delete_route(*split_network(destination))
