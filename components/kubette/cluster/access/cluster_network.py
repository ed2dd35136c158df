"""Lets programs of the host reach the addresses of a running cluster's machines."""

import contextlib
import fcntl
import os
from collections.abc import Iterator
from pathlib import Path

from kubette.cluster.errors import CommandError
from kubette.kernel import syscalls
from kubette.machines import client, layout, spec
from kubette.machines.host import host_network
from kubette.machines.isolation import namespaces, network
from kubette.stdx.netlink import Netlink

_PORT = "host0"  # the bridge's end of the link to the host
_HOST_NUMBER = 2  # the number of the host's address in each of the machines' networks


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
    namespaces.join_network(switch_of(pid), pid)


def connect(cluster_dir: layout.Layout) -> None:
    """Plug the host into the switch. The kernel removes the link when the cluster stops.

    A link that exists is completed and not replaced, so it keeps its traffic and the routes that the user has added.
    """
    pid = _supervisor_pid(cluster_dir)
    cluster = cluster_dir.load()
    device = f"kubette{pid}"
    with _changing(pid) as inside, Netlink() as host, contextlib.ExitStack() as undo:
        _check_routes(cluster, device)
        if host.index(device) is None:
            inside.delete(_PORT)  # Its other end may have been renamed, or be in another namespace.
            undo.callback(inside.delete, _PORT)
            host.add_veth(device, _PORT, switch_of(pid))
        index = host.existing_index(device)
        network.write_sysctls({f"ipv6/conf/{device}/{name}": "0" for name in ("disable_ipv6", "accept_ra")})
        for each in cluster.networks:
            host.add_address(index, str(each[_HOST_NUMBER]), each.prefixlen)
        host.set_up(index)
        inside.set_up(inside.existing_index(_PORT), master=inside.existing_index(network.BRIDGE))
        undo.pop_all()


def _check_routes(cluster: spec.Cluster, device: str) -> None:
    for routed in host_network.routed_networks(except_device=device):
        if any(routed.overlaps(own) for own in cluster.networks):
            raise CommandError(
                f'cannot connect to cluster "{cluster.name}": this computer already has a route to {routed}; '
                'use "kubette network run", or create the cluster with another --machine-network'
            )


def disconnect(cluster_dir: layout.Layout) -> None:
    """Remove the link, if there is one. It is deleted at the switch's end, so no other device of the host is hit."""
    with _changing(_supervisor_pid(cluster_dir)) as inside:
        inside.delete(_PORT)


@contextlib.contextmanager
def _changing(supervisor_pid: int) -> Iterator[Netlink]:
    """Yield a client for the switch's network. Other commands that would change the link wait meanwhile."""
    if os.geteuid() != 0:
        raise CommandError('only root may change this computer\'s routes; "kubette network run" needs no root')
    with open(switch_of(supervisor_pid)) as switch:
        fcntl.flock(switch, fcntl.LOCK_EX)
        with syscalls.in_network_namespace(switch.name):
            inside = Netlink()
        with inside:
            yield inside
