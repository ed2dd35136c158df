"""Pure: describes a cluster's network and host ports, and what the host could not provide."""

from collections.abc import Iterator, Mapping
from typing import Any

from kubette.machines import spec
from kubette.machines.gateway import host_bindings
from kubette.stdx import ip_family
from kubette.stdx.mappings import get_in


def network(cluster: spec.Cluster, status: Mapping[str, Any]) -> str:
    """Return a line that says which networks the cluster can reach."""
    if not cluster.abilities.may_go_online:
        return "Network: offline (a copy reaches nothing)"
    backend = status.get("gateway", {}).get("wayOut", {}).get("carrier")
    outside = (
        "offline (kubette up --offline=false opens it)"
        if cluster.offline
        else f"online through {backend}"
        if backend
        else "online"
    )
    return "; ".join(
        [
            f"Network: {outside}",
            *(f"{spec.HOST_NAME}:{port} is this computer's localhost:{port}" for port in cluster.host_ports),
            *(["pods pull with this computer's registry logins"] if cluster.host_login else []),
        ]
    )


def ports(status: Mapping[str, Any]) -> Iterator[str]:
    """Describe the open ports of the host that lead into the cluster, other than node ports."""
    for port in get_in(status, "gateway", "ports") or ():
        if not port["openPort"]:
            continue
        if port["service"]:
            target = f"port {port['port']} of Service {port['service']}"
        else:
            target = f"port {port['targetPort']} of {', '.join(port['machines'] or ['any node'])}"
        yield f"{ip_family.host_port(port['address'], port['openPort'])}/{port['protocol']} leads to {target}"


def unmet(cluster: spec.Cluster, status: Mapping[str, Any]) -> Iterator[str]:
    """Yield those of the gateway's problems that concern a setting of the user's."""
    for port in get_in(status, "gateway", "ports") or ():
        if port["error"] and port["purpose"] == host_bindings.MAPPED_PORT:
            yield host_bindings.complaint(port)
    error = get_in(status, "gateway", "wayOut", "error")
    if error and cluster.egress != "auto":
        yield f"the egress backend {cluster.egress} does not work: {error}"


def complaints(status: Mapping[str, Any]) -> Iterator[str]:
    """Yield the gateway's problems in the supervisor's status."""
    gateway = status.get("gateway") or {}
    for port in gateway.get("failedNodePorts") or ():
        yield f"node port {port['port']}/{port['protocol']} cannot be opened on the host: {port['error']}"
    for port in gateway.get("ports") or ():
        # A Service has its own address, so it does not depend on the shared port.
        if port["error"] and port["purpose"] != host_bindings.SHARED_PORT:
            yield host_bindings.complaint(port)
    if error := gateway.get("wayOut", {}).get("error"):
        yield f"pods and machines cannot reach the network: {error}"
    if gateway.get("policyRefusal"):
        yield f"network policies have no effect: {gateway['policyRefusal']}"
