"""Redirects the API connections of pods to the proxy, with one NAT rule on each machine.

The rule covers all pods, because a pod that starts later must not get a single request past the proxy. It affects only
new connections. So those that a client already has are shut down, as the restart of an API server would do.
"""

import contextlib
import errno
import os
import socket
from collections.abc import Iterable, Iterator

from kubette.kernel import descriptors
from kubette.machines import spec
from kubette.stdx import ip_family
from kubette.stdx import nftables as nft
from kubette.tools import netns
from kubette.tools.chaos import names
from kubette.tools.chaos.targets import Process, Site

TABLE = "kubette-chaos-clients"
_SERVICE_PORT = 443
_BEFORE_KUBE_PROXY = nft.DESTINATION_NAT - 10

Address = tuple[str, int]


def api_addresses(cluster: spec.Cluster, of_components: bool) -> frozenset[Address]:
    """Return where pods reach the API, and on request also where the control plane's own programs do."""
    servers = [(machine.address, machine.found.api_port) for machine in cluster.servers]
    direct = [(cluster.load_balancer_address, spec.API_PORT), *servers] if of_components else []
    return frozenset([(cluster.service_address, _SERVICE_PORT), *direct])


def install(
    init_pid: int, addresses: Iterable[Address], proxy_port: int, proxy_address: str = spec.SWITCH_ADDRESS
) -> None:
    family = ip_family.of(proxy_address)
    table = nft.Batch(TABLE, family.number)
    table.replace_table()
    table.hooked_chain("pods", nft.PREROUTING, _BEFORE_KUBE_PROXY, "nat")
    table.hooked_chain("machine", nft.OUTPUT, _BEFORE_KUBE_PROXY, "nat")
    for host, port in addresses:
        # The kernel compares at most 16 bytes at once, which an IPv6 address fills.
        is_for_api = nft.destination_is(host) + nft.protocol_and_port() + nft.equals(nft.port_key("TCP", port))
        # The proxy's own connections arrive at the servers' addresses, and must not be sent back to it.
        for chain in ("pods", "machine") if port == _SERVICE_PORT else ("machine",):
            table.rule(chain, is_for_api, nft.lead_to(proxy_address, proxy_port))
    try:
        netns.inside(netns.of(init_pid), table.commit)
    except OSError as error:
        raise names.ChaosError(f"cannot redirect the requests of pods with nf_tables: {error.strerror}") from error


def remove(site: Site) -> None:
    table = nft.Batch(TABLE, site.cluster.families[0].number)
    table.delete_table()
    for init_pid in site.powered().values():
        with contextlib.suppress(OSError):  # The machine has just lost power, or the kernel has no nf_tables.
            netns.inside(netns.of(init_pid), table.commit)


def disconnect(process: Process, addresses: frozenset[Address]) -> int:
    """Shut down the connections of a process to these addresses, and return their number."""
    count = 0
    for connection in _sockets(process):
        with connection, contextlib.suppress(OSError):  # A listening socket has no peer.
            if connection.family in (socket.AF_INET, socket.AF_INET6):
                host, port, *_ = connection.getpeername()
                if (host.removeprefix("::ffff:"), port) in addresses:
                    connection.shutdown(socket.SHUT_RDWR)
                    count += 1
    return count


def _sockets(process: Process) -> Iterator[socket.socket]:
    if not process.state:
        return
    with contextlib.suppress(ProcessLookupError, FileNotFoundError), contextlib.ExitStack() as stack:
        owner = descriptors.pidfd_open(process.pid)
        stack.callback(os.close, owner)
        for number in os.listdir(f"/proc/{process.pid}/fd"):
            try:
                if os.readlink(f"/proc/{process.pid}/fd/{number}").startswith("socket:"):
                    yield socket.socket(fileno=descriptors.copy_from(owner, int(number)))
            except OSError as error:
                if error.errno in (errno.EPERM, errno.ENOSYS):
                    raise names.ChaosError(f"cannot reach the connections of {process}: {error.strerror}") from error
