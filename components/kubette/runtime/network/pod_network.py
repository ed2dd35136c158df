"""The built-in network of pods: what upstream does by CNI with the plugins bridge, host-local and portmap.

The configuration is a real conflist, `/etc/cni/net.d/10-kubette.conflist`, written when the kubelet tells the pod CIDR
(as containerd does with `conf_template`); without one the network is not ready, in containerd's words. Each pod has a
veth to the bridge `cni0`, whose address is the first of the CIDR. A pod reaches everything, its neighbours on the same
machine too, through that address (the routes of the ptp plugin): so every packet to a service and every answer passes
the machine's own routing, where kube-proxy's rules see both, without the br_netfilter module.
"""

import json
from pathlib import Path
from typing import Any

from kubette.component_base import logs
from kubette.component_base.node import load_balancer_network
from kubette.kernel import syscalls
from kubette.runtime.errors import CriError
from kubette.runtime.network import host_ports, ipam
from kubette.stdx import files, input_files, ip_family, netlink
from kubette.stdx.ip_family import IPV4, IPV6, Family

log = logs.logger(__name__)

BRIDGE = "cni0"
INTERFACE = "eth0"
NAME = "kubette"
FILE_NAME = "10-kubette.conflist"
# A pod that followed a redirect would reach its neighbour without passing the machine's rules.
_MACHINE_SYSCTLS = {
    IPV4: {"ip_forward": "1", f"conf/{BRIDGE}/send_redirects": "0", "conf/all/send_redirects": "0"},
    IPV6: {"conf/all/forwarding": "1", f"conf/{BRIDGE}/accept_dad": "0"},
}
_POD_SYSCTLS = {
    IPV4: {},
    IPV6: {f"conf/{INTERFACE}/{name}": "0" for name in ("disable_ipv6", "accept_redirects", "accept_dad", "accept_ra")},
}
NOT_READY = "Network plugin returns error: cni plugin not initialized"


def conflist(pod_cidr: str) -> dict[str, Any]:
    """Return the CNI configuration list for a pod CIDR, or for two that a comma separates."""
    subnets = ip_family.listed(pod_cidr)
    ranges = [[{"subnet": subnet}] for subnet in subnets]
    routes = [{"dst": ip_family.of(subnet).everything} for subnet in subnets]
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
                "ipam": {"type": "host-local", "ranges": ranges, "routes": routes},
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


def _set_sysctls(family: Family, settings: dict[str, str]) -> None:
    for name, value in settings.items():
        try:
            Path("/proc/sys/net", family.name.lower(), name).write_text(value)
        except OSError as error:
            log.warning("Could not set sysctl", name=name, err=error)


def _hardware_address(address: str) -> bytes:
    """Derive a MAC address from the IP, so that a neighbour's entry stays valid when the IP is reused."""
    return b"\x0a\x58" + ip_family.packed(address)[-4:]


class PodNetwork:
    """Attaches sandboxes' namespaces. Directories are parameters so that tests have their own."""

    def __init__(
        self,
        configuration: Path,
        state: Path,
        namespaces: Path = Path("/run/netns"),
        is_enabled: bool = True,
    ) -> None:
        self._configuration = configuration / FILE_NAME
        self._is_enabled = is_enabled
        self._state = state
        self._namespaces = namespaces

    def set_pod_cidr(self, pod_cidr: str) -> None:
        """Write the configuration for a CIDR or a dual-stack pair."""
        if not pod_cidr or pod_cidr == self.pod_cidr() or not self._is_enabled:
            return
        if not self._configuration.exists() and first_configuration(self._configuration.parent):
            return  # The node has the network of a plugin.
        self._configuration.parent.mkdir(parents=True, exist_ok=True)
        files.write_atomic(self._configuration, json.dumps(conflist(pod_cidr), indent=2) + "\n", 0o600)
        log.info("Wrote CNI configuration", path=str(self._configuration), podCIDR=pod_cidr)

    def pod_cidr(self) -> str:
        """Return the configured CIDR, or an empty string if it cannot be read."""
        try:
            plugins = json.loads(input_files.read(self._configuration))["plugins"]
            return ",".join(each[0]["subnet"] for each in plugins[0]["ipam"]["ranges"])
        except (OSError, ValueError, LookupError, TypeError):
            return ""

    def _ranges(self) -> list[ipam.HostLocal]:
        subnets = ip_family.listed(self.pod_cidr())
        return [ipam.HostLocal(self._state / NAME, subnet, index) for index, subnet in enumerate(subnets)]

    def _all_reservations(self) -> list[ipam.HostLocal]:
        """Return the reservations of any subnet. Users delete the configuration when they install a plugin."""
        return [ipam.HostLocal(self._state / NAME, family.everything) for family in ip_family.BOTH]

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
        """Remove a namespace. A missing one is not an error."""
        try:
            syscalls.umount(path)
        except OSError:
            pass
        Path(path).unlink(missing_ok=True)

    def attach(self, sandbox_id: str, namespace: str, ports: list[host_ports.Port]) -> str:
        """Give a namespace its interface, and return its addresses with commas between them. A failure is undone."""
        ranges = self._ranges()
        if not ranges:
            raise CriError("UNKNOWN", "cni plugin not initialized")
        try:
            reserved = {addresses.reserve(sandbox_id): addresses for addresses in ranges}
            self._connect(sandbox_id, namespace, reserved)
            for address in reserved if ports else ():
                host_ports.open_ports(sandbox_id, address, ports, BRIDGE)
        except (OSError, CriError):
            self.detach(sandbox_id, ports)
            raise
        return ",".join(reserved)

    def result(self, sandbox_id: str, namespace: str, address: str) -> dict[str, object]:
        """Describe an attachment as a CNI plugin does for the next one in its chain."""
        pairs = zip(ip_family.listed(address), self._ranges(), strict=True)
        return {
            "cniVersion": "1.0.0",
            "interfaces": [{"name": self._host_end(sandbox_id)}, {"name": INTERFACE, "sandbox": namespace}],
            "ips": [
                {"address": f"{ip}/{own.family.bits}", "gateway": own.gateway, "interface": 1} for ip, own in pairs
            ],
        }

    def _connect(self, sandbox_id: str, namespace: str, reserved: dict[str, ipam.HostLocal]) -> None:
        host_end = self._host_end(sandbox_id)
        with netlink.Netlink() as link:
            bridge = self._bridge(link, list(reserved.values()))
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
            link.set_hardware_address(index, _hardware_address(next(iter(reserved))))
            for addresses in reserved.values():
                _set_sysctls(addresses.family, _POD_SYSCTLS[addresses.family])
            link.set_up(index)
            for address, addresses in reserved.items():
                family = addresses.family
                link.add_address(index, address, family.bits)
                link.add_route(addresses.gateway, family.bits, index)
                link.add_route(family.any_address, 0, index, addresses.gateway)
            try:
                for address in IPV4.among(reserved):
                    _route_load_balancers(link, index, reserved[address].gateway)
            except OSError as error:
                log.warning("Could not route the addresses of load balancers", sandbox=sandbox_id, err=error)

    def _bridge(self, link: netlink.Netlink, ranges: list[ipam.HostLocal]) -> int:
        index = link.index(BRIDGE)
        if index is None:
            link.add_bridge(BRIDGE)
            index = link.index(BRIDGE)
            assert index is not None, "the bridge was just made"
            # A fixed address: a bridge would take that of its lowest port and change it with every pod.
            link.set_hardware_address(index, _hardware_address(ranges[0].gateway))
        for addresses in ranges:
            _set_sysctls(addresses.family, _MACHINE_SYSCTLS[addresses.family])
            link.add_address(index, addresses.gateway, addresses.subnet.prefixlen)
        link.set_up(index)
        return index

    def _host_end(self, sandbox_id: str) -> str:
        return f"veth{sandbox_id[:8]}"

    def detach(self, sandbox_id: str, ports: list[host_ports.Port]) -> None:
        """Release the interface, the ports and the address. Each may already be gone."""
        self.unplug(sandbox_id, ports)
        self.release(sandbox_id)

    def unplug(self, sandbox_id: str, ports: list[host_ports.Port]) -> None:
        """Do the first half of `detach`. It changes only the kernel's state, so any thread may call it."""
        if ports:
            host_ports.close_ports(sandbox_id)
        with netlink.Netlink() as link:
            link.delete(self._host_end(sandbox_id))

    def release(self, sandbox_id: str) -> None:
        for addresses in self._all_reservations():
            addresses.release(sandbox_id)

    def release_leftovers(self, alive: set[str]) -> None:
        """Free the addresses of unknown sandboxes, which a reboot leaves behind."""
        for addresses in self._all_reservations():
            for owner in addresses.owners() - alive:
                addresses.release(owner)
