"""The built-in network of pods: what upstream does by CNI with the plugins bridge, host-local and portmap.

The configuration is a real conflist, `/etc/cni/net.d/10-kubette.conflist`, written when the kubelet tells the pod CIDR
(as containerd does with `conf_template`); without one the network is not ready, in containerd's words. Each pod has a
veth to the bridge `cni0`, whose address is the first of the CIDR. A pod reaches everything, its neighbours on the same
machine too, through that address (the routes of the ptp plugin): so every packet to a service and every answer passes
the machine's own routing, where kube-proxy's rules see both, without the br_netfilter module.
"""

import json
import socket
from pathlib import Path
from typing import Any

from kubette.component_base import logs
from kubette.component_base.node import load_balancer_network
from kubette.kernel import syscalls
from kubette.runtime.errors import CriError
from kubette.runtime.network import host_ports, ipam
from kubette.stdx import files, netlink

log = logs.logger(__name__)

BRIDGE = "cni0"
INTERFACE = "eth0"
NAME = "kubette"
FILE_NAME = "10-kubette.conflist"
NOT_READY = "Network plugin returns error: cni plugin not initialized"


def conflist(pod_cidr: str) -> dict[str, Any]:
    """Return the CNI configuration list for a pod CIDR."""
    return {
        "cniVersion": "1.0.0",
        "name": NAME,
        "plugins": [
            {
                "type": "bridge",
                "bridge": BRIDGE,
                "isGateway": True,
                "hairpinMode": True,
                "ipMasq": False,
                "ipam": {"type": "host-local", "ranges": [[{"subnet": pod_cidr}]], "routes": [{"dst": "0.0.0.0/0"}]},
            },
            {"type": "portmap", "capabilities": {"portMappings": True}},
        ],
    }


def first_configuration(directory: Path) -> Path | None:
    """Return the file that decides the network of new pods."""
    paths = [path for path in directory.glob("*") if path.suffix in (".conf", ".conflist", ".json")]
    return min(filter(Path.is_file, paths), default=None)


def _route_load_balancers(link: netlink.Netlink, index: int, gateway: str) -> None:
    """Send a pod's traffic for LoadBalancer Services to the machine, although their addresses are in 127.0.0.0/8."""
    # The responses need route_localnet, which alone would open the pod's loopback to its neighbours.
    link.block_loopback_from(INTERFACE)
    Path(f"/proc/sys/net/ipv4/conf/{INTERFACE}/route_localnet").write_text("1")
    network = load_balancer_network.NETWORK
    link.add_route(str(network.network_address), network.prefixlen, index, gateway, netlink.TABLE_LOCAL)


class PodNetwork:
    """Attaches sandboxes' namespaces. Directories are parameters so that tests have their own."""

    def __init__(
        self,
        configuration: Path = Path("/etc/cni/net.d"),
        state: Path = Path("/var/lib/cni/networks"),
        namespaces: Path = Path("/run/netns"),
        is_enabled: bool = True,
    ) -> None:
        self._configuration = configuration / FILE_NAME
        self._is_enabled = is_enabled
        self._state = state
        self._namespaces = namespaces

    # -- configuration

    def set_pod_cidr(self, pod_cidr: str) -> None:
        """Write the configuration for a CIDR (the first of a dual-stack pair: pods are IPv4 here)."""
        first = pod_cidr.split(",")[0].strip()
        if not first or first == self.pod_cidr() or not self._is_enabled:
            return
        if not self._configuration.exists() and first_configuration(self._configuration.parent):
            return  # The node has the network of a plugin.
        self._configuration.parent.mkdir(parents=True, exist_ok=True)
        files.write_atomic(self._configuration, json.dumps(conflist(first), indent=2) + "\n", 0o600)
        log.info("Wrote CNI configuration", path=str(self._configuration), podCIDR=first)

    def pod_cidr(self) -> str:
        """Return the configured CIDR, or an empty string if it cannot be read."""
        try:
            plugins = json.loads(self._configuration.read_text())["plugins"]
            return str(plugins[0]["ipam"]["ranges"][0][0]["subnet"])
        except (OSError, ValueError, LookupError, TypeError):
            return ""

    def _addresses(self) -> ipam.HostLocal:
        cidr = self.pod_cidr()
        if not cidr:
            raise CriError("UNKNOWN", "cni plugin not initialized")
        return ipam.HostLocal(self._state / NAME, cidr)

    # -- namespaces

    def namespace_path(self, sandbox_id: str) -> str:
        return str(self._namespaces / f"cni-{sandbox_id[:32]}")

    def make_namespace(self, sandbox_id: str) -> str:
        """Make a network namespace whose loopback is up. Return the path of the bind mount that keeps it alive."""
        path = self.namespace_path(sandbox_id)
        self._namespaces.mkdir(parents=True, exist_ok=True)
        Path(path).touch(mode=0o444)
        with syscalls.in_network_namespace(None):
            syscalls.mount("/proc/thread-self/ns/net", path, "", syscalls.MS_BIND)
            with netlink.Netlink() as link:
                index = link.index("lo")
                assert index is not None, "every network namespace has a loopback"
                link.set_up(index)
        return path

    def remove_namespace(self, path: str) -> None:
        """Let a namespace go; gone already is no error."""
        try:
            syscalls.umount(path)
        except OSError:
            pass
        Path(path).unlink(missing_ok=True)

    # -- attachment

    def attach(self, sandbox_id: str, namespace: str, ports: list[host_ports.Port]) -> str:
        """Give a namespace its interface and address; returns the address. Undone on failure."""
        addresses = self._addresses()
        address = addresses.reserve(sandbox_id)
        try:
            self._connect(sandbox_id, namespace, address, addresses)
            if ports:
                host_ports.open_ports(sandbox_id, address, ports, BRIDGE)
        except (OSError, CriError):
            self.detach(sandbox_id, ports)
            raise
        return address

    def result(self, sandbox_id: str, namespace: str, address: str) -> dict[str, object]:
        """Describe an attachment as a CNI plugin does for the next one in its chain."""
        return {
            "cniVersion": "1.0.0",
            "interfaces": [{"name": self._host_end(sandbox_id)}, {"name": INTERFACE, "sandbox": namespace}],
            "ips": [{"address": f"{address}/32", "gateway": self._addresses().gateway, "interface": 1}],
        }

    def _connect(self, sandbox_id: str, namespace: str, address: str, addresses: ipam.HostLocal) -> None:
        host_end = self._host_end(sandbox_id)
        with netlink.Netlink() as link:
            bridge = self._bridge(link, addresses)
            link.delete(host_end)  # left over from an attempt that was cut short
            link.add_veth(host_end, INTERFACE, namespace)
            index = link.index(host_end)
            assert index is not None, "the veth was just made"
            link.set_up(index, master=bridge)
            # Where br_netfilter is at work, the bridge itself forwards what kube-proxy sends to another pod: also a
            # pod's request to its own service.
            link.set_hairpin(index)
        with syscalls.in_network_namespace(namespace), netlink.Netlink() as link:
            index = link.index(INTERFACE)
            assert index is not None, "the veth's other end is in the pod"
            # The hardware address follows from the address (upstream's GenerateHardwareAddr4): a neighbour's ARP entry
            # stays right after reuse.
            link.set_hardware_address(index, b"\x0a\x58" + socket.inet_aton(address))
            link.set_up(index)
            link.add_address(index, address, 32)
            link.add_route(addresses.gateway, 32, index)
            link.add_route("0.0.0.0", 0, index, addresses.gateway)
            try:
                _route_load_balancers(link, index, addresses.gateway)
            except OSError as error:
                log.warning("Could not route the addresses of load balancers", sandbox=sandbox_id, err=error)

    def _bridge(self, link: netlink.Netlink, addresses: ipam.HostLocal) -> int:
        index = link.index(BRIDGE)
        if index is None:
            link.add_bridge(BRIDGE)
            index = link.index(BRIDGE)
            assert index is not None, "the bridge was just made"
            # A fixed address: a bridge would take that of its lowest port and change it with every pod.
            link.set_hardware_address(index, b"\x0a\x58" + socket.inet_aton(addresses.gateway))
        link.add_address(index, addresses.gateway, addresses.subnet.prefixlen)
        link.set_up(index)
        for name, value in (
            ("ip_forward", "1"),
            (f"conf/{BRIDGE}/send_redirects", "0"),
            ("conf/all/send_redirects", "0"),
        ):
            try:
                Path(f"/proc/sys/net/ipv4/{name}").write_text(value)
            except OSError as error:
                log.warning("Could not set sysctl", name=name, err=error)
        return index

    def _host_end(self, sandbox_id: str) -> str:
        return f"veth{sandbox_id[:8]}"

    def detach(self, sandbox_id: str, ports: list[host_ports.Port]) -> None:
        """Take interface, ports and address back; each may be gone already."""
        self.unplug(sandbox_id, ports)
        self.release(sandbox_id)

    def unplug(self, sandbox_id: str, ports: list[host_ports.Port]) -> None:
        """Do the first half of `detach`. It changes only the kernel's state, so any thread may call it."""
        if ports:
            host_ports.close_ports(sandbox_id)
        with netlink.Netlink() as link:
            link.delete(self._host_end(sandbox_id))

    def release(self, sandbox_id: str) -> None:
        if self.pod_cidr():
            self._addresses().release(sandbox_id)

    def release_leftovers(self, alive: set[str]) -> None:
        """Free the addresses of unknown sandboxes, which a reboot leaves behind."""
        if self.pod_cidr():
            addresses = self._addresses()
            for owner in addresses.owners() - alive:
                addresses.release(owner)
