"""Pure: what the host gives to a cluster, in words, and what it could not: ports that others have, a kernel that
filters no packets.
"""

from collections.abc import Iterator, Mapping
from typing import Any

from kubette.machines import spec


def network(cluster: spec.Cluster, status: Mapping[str, Any]) -> str:
    """What the cluster reaches."""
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
        ]
    )


def complaints(status: Mapping[str, Any]) -> Iterator[str]:
    """From the answer of a cluster's supervisor."""
    gateway = status.get("gateway") or {}
    for port in gateway.get("failedNodePorts") or ():
        yield f"node port {port['port']}/{port['protocol']} cannot be opened on the host: {port['error']}"
    if error := gateway.get("wayOut", {}).get("error"):
        yield f"pods and machines cannot reach the network: {error}"
    if gateway.get("policyRefusal"):
        yield f"network policies have no effect: {gateway['policyRefusal']}"
