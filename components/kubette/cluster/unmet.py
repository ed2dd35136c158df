"""Finds what the user has named for a cluster and would not get, so that the command fails instead of warning."""

import contextlib
import socket
from collections.abc import Iterable, Mapping

from kubette.cluster import config as cluster_config
from kubette.cluster import status, surroundings
from kubette.cluster.access import launcher
from kubette.cluster.errors import CommandError, ConfigError
from kubette.machines import attachments, layout
from kubette.machines.disk import replacements
from kubette.machines.host import port_holder
from kubette.stdx import ip_family


def check_ports_free(mappings: Iterable[attachments.PortMapping]) -> None:
    """Raise CommandError unless the host lets us open all these ports."""
    for mapping in mappings:
        family = ip_family.of(mapping.address).number
        is_tcp = mapping.protocol == "TCP"
        kind = socket.SOCK_STREAM if is_tcp else socket.SOCK_DGRAM
        try:
            with contextlib.closing(socket.socket(family, kind)) as sock:
                sock.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, is_tcp)
                if family == socket.AF_INET6:  # The same port may be mapped for IPv4 too.
                    sock.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_V6ONLY, True)
                sock.bind((mapping.address, mapping.host_port))
                if is_tcp:
                    sock.listen()
                launcher.publish(mapping.host_port, mapping.protocol)
        except OSError as error:
            cause = port_holder.refusal(error, mapping.address, mapping.host_port, mapping.protocol)
            raise CommandError(
                f"cannot open port {mapping.host_port}/{mapping.protocol} on the host: {cause}; choose another port"
            ) from None


def check_running(cluster_dir: layout.Layout) -> None:
    """Raise CommandError if a cluster that has just started lacks one of its ports, or its chosen egress backend."""
    cluster = cluster_dir.load()
    if not cluster.all_ports and cluster.egress == "auto":
        return
    if lacking := list(surroundings.unmet(cluster, status.read(cluster_dir))):
        raise CommandError(f'cluster "{cluster.name}" is running, but {", and ".join(lacking)}')


def check_still_true(cluster_dir: layout.Layout, settings: Mapping[str, object]) -> None:
    """Raise ConfigError if an existing cluster would keep something else than these settings say.

    A configuration file is not checked, so that it goes on starting its cluster after an upgrade by hand.
    """
    if not cluster_dir.exists():
        return
    cluster = cluster_dir.load()
    if outdated := cluster_config.outdated(cluster, settings):
        raise ConfigError(f'cannot start cluster "{cluster.name}" like that. {outdated[0]} Leave the setting out.')
    if not settings.get("upstream"):
        return
    cluster_config.changed(cluster, {"upstream": settings["upstream"]})  # Another source is the graver mistake.
    if rebuilt := replacements.outdated(cluster):
        raise ConfigError(
            f'cannot start cluster "{cluster.name}" with {cluster.upstream_programs[rebuilt[0]].source}, which has '
            "changed; leave --upstream out, and replace the cluster's program with kubette swap"
        )
