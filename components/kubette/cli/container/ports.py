"""Makes the published ports those that the running clusters have opened in the container."""

import itertools
import socket

import psutil

from kubette.cluster.access import launcher
from kubette.cluster.errors import ClusterError
from kubette.machines import client, errors, layout
from kubette.machines.attachments import LOOPBACK
from kubette.machines.gateway import host_bindings
from kubette.machines.statuses import SupervisorStatus

# Each port costs a container with a Python process.
PORTS_MAX = 20
SUBSTITUTES_MAX = 3


def wanted(status: SupervisorStatus) -> list[tuple[int, str]]:
    """Return a cluster's ports with their protocols, the most important first."""
    gateway = status.get("gateway") or {}
    found = [(status["apiPort"], "TCP")]
    # A load balancer's own address exists only in the container.
    for purpose in (host_bindings.MAPPED_PORT, host_bindings.SHARED_PORT):
        ports = [port for port in gateway.get("ports") or () if port["purpose"] == purpose and port["openPort"]]
        found += [(port["openPort"], port["protocol"]) for port in ports]
    return found + [(port["port"], port["protocol"]) for port in gateway.get("nodePorts") or ()]


def listening() -> dict[str, str]:
    """Return the container's open ports, such as `6443/tcp`, each with an address at which it listens."""
    found: dict[str, str] = {}
    # Sorting puts 127.0.0.1 before the addresses of load balancers.
    for each in sorted(psutil.net_connections("inet"), key=lambda connection: connection.laddr):
        is_tcp = each.type == socket.SOCK_STREAM
        if each.laddr and (each.status == psutil.CONN_LISTEN if is_tcp else not each.raddr):
            found.setdefault(f"{each.laddr.port}/{'tcp' if is_tcp else 'udp'}", each.laddr.ip)
    return found


def synchronize() -> list[str]:
    """End the helpers whose ports are closed, and publish the new ports. Return the problems."""
    withdraw_closed()
    problems = []
    for name, status in running_clusters().items():
        problems += _publish_cluster(name, status)
    return problems


def withdraw_closed() -> None:
    with launcher.changing_ports():
        for name in launcher.published().keys() - listening().keys():
            launcher.ask("withdraw", name, launcher.PORT_ANSWER_TIMEOUT_S)


def running_clusters() -> dict[str, SupervisorStatus]:
    found = {}
    for cluster_dir in layout.clusters():
        try:
            with client.Control(cluster_dir) as control:
                found[cluster_dir.root.name] = control.status()
        except errors.ControlError:  # The cluster is not running.
            continue
    return found


def _publish_cluster(name: str, status: SupervisorStatus) -> list[str]:
    ports = wanted(status)
    problems = []
    for port, protocol in ports[:PORTS_MAX]:
        try:
            _publish_first(port, protocol, substitutes(status, port, protocol))
        except ClusterError as error:
            problems.append(f"{error}; kubette status tries again")
    published = launcher.published()
    for port, protocol in ports:
        number = published.get(f"{port}/{protocol.lower()}", port)
        if number != port:
            problems.append(f"port {port}/{protocol} is taken or forbidden on this computer; use {LOOPBACK}:{number}")
    if ports[PORTS_MAX:]:
        problems.append(f'only {PORTS_MAX} of the {len(ports)} ports of cluster "{name}" are published')
    return problems


def substitutes(status: SupervisorStatus, port: int, protocol: str) -> list[int]:
    """Return the numbers to try if the user's computer refuses a port. They are those that a gateway would try."""
    gateway = status.get("gateway") or {}
    # The API's port and a node port get no substitute, because their clients know only that number.
    if not any(each["openPort"] == port for each in gateway.get("ports") or ()):
        return []
    others = [host_bindings.Binding(LOOPBACK, *each) for each in wanted(status)]
    numbers = host_bindings.substitutes(host_bindings.Binding(LOOPBACK, port, protocol), others)
    return list(itertools.islice(filter(None, numbers), SUBSTITUTES_MAX))


def _publish_first(port: int, protocol: str, other_numbers: list[int]) -> None:
    """Publish a port under its own number, or else under the first of the others that the user's computer accepts."""
    refusals = []
    for substitute in (0, *other_numbers):
        try:
            launcher.publish(port, protocol, substitute)
        except (launcher.PortInUseError, launcher.PortForbiddenError) as error:
            refusals.append(error)
        else:
            return
    raise refusals[0]
