"""Lets programs of the host reach the addresses of a running cluster's machines."""

import contextlib
import os
from pathlib import Path

from kubette.cluster.errors import CommandError
from kubette.kernel import syscalls
from kubette.machines import client, layout, spec
from kubette.machines.host import host_network
from kubette.machines.isolation import namespaces, network
from kubette.stdx.netlink import Netlink

_PORT = "host0"  # the bridge's end of the link to the host
_HOST_NUMBER = 2  # of the host's address in each of the machines' networks


def switch_of(supervisor_pid: int) -> str:
    """Return the path of the switch's network namespace, which is the only one that the supervisor holds open.

    The gateway's namespace is not used, because a new gateway is in the host's network for a moment.
    """
    for descriptor in Path(f"/proc/{supervisor_pid}/fd").iterdir():
        with contextlib.suppress(FileNotFoundError):
            if os.readlink(descriptor).startswith("net:["):
                return str(descriptor)
    raise CommandError("cannot find the cluster's network: its supervisor is ending")


def _supervisor_pid(cluster_dir: layout.Layout) -> int:
    with client.Control(cluster_dir) as control:
        return control.status()["pid"]


def enter(cluster_dir: layout.Layout) -> None:
    """Move this process into the switch's network for good. It keeps the host's files."""
    pid = _supervisor_pid(cluster_dir)
    with open(switch_of(pid)) as switch, open(f"/proc/{pid}/ns/user") as owner:
        if not os.path.samefile(owner.name, "/proc/self/ns/user"):
            namespaces.setns(owner.fileno(), namespaces.CLONE_NEWUSER)
        namespaces.setns(switch.fileno(), namespaces.CLONE_NEWNET)


def connect(cluster_dir: layout.Layout) -> None:
    """Plug the host into the switch. The kernel removes the link when the cluster stops."""
    disconnect(cluster_dir)
    cluster = cluster_dir.load()
    for routed in host_network.routed_networks():
        if any(routed.overlaps(own) for own in cluster.networks):
            raise CommandError(
                f'cannot connect to cluster "{cluster.name}": this computer already has a route to {routed}; '
                'use "kubette network run", or create the cluster with another --machine-network'
            )
    try:
        _plug_in(cluster, _supervisor_pid(cluster_dir))
    except BaseException:
        disconnect(cluster_dir)
        raise


def _plug_in(cluster: spec.Cluster, supervisor_pid: int) -> None:
    switch = switch_of(supervisor_pid)
    device = f"kubette{supervisor_pid}"
    with Netlink() as host:
        host.add_veth(device, _PORT, switch)
        index = host.existing_index(device)
        network.write_sysctls({f"ipv6/conf/{device}/{name}": "0" for name in ("disable_ipv6", "accept_ra")})
        for each in cluster.networks:
            host.add_address(index, str(each[_HOST_NUMBER]), each.prefixlen)
        host.set_up(index)
    with syscalls.in_network_namespace(switch), Netlink() as inside:
        inside.set_up(inside.existing_index(_PORT), master=inside.existing_index(network.BRIDGE))


def disconnect(cluster_dir: layout.Layout) -> None:
    """Remove the link, if there is one. It is deleted at the switch's end, so no other device of the host is hit."""
    if os.geteuid() != 0:
        raise CommandError('only root may change this computer\'s routes; "kubette network run" needs no root')
    with syscalls.in_network_namespace(switch_of(_supervisor_pid(cluster_dir))), Netlink() as inside:
        inside.delete(_PORT)
