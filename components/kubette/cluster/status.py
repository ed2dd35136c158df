"""The state of a cluster and its machines, whether it is running or not."""

from typing import Any

from kubette.cluster.operations import report as operations
from kubette.cluster.upstream import report
from kubette.machines import client, layout, spec


def read(cluster_dir: layout.Layout) -> dict[str, Any]:
    """Return the document that `kubette status -o json` prints."""
    cluster = cluster_dir.load()
    if cluster_dir.is_running():
        with client.Control(cluster_dir) as control:
            status: dict[str, Any] = {"running": True, **control.status()}
    else:
        status = _stopped(cluster)
    # The supervisor learns of a change on a machine only a moment later.
    facts = {m.name: {"role": m.role, "address": m.address, "node": _node(cluster, m)} for m in cluster.machines}
    return status | {
        "kubernetesVersion": cluster.kubernetes_version,
        "machines": [{**machine, **facts.get(machine["name"], {})} for machine in status["machines"]],
        "copiedFrom": list(cluster.copied_from),
        "offline": cluster.offline,
        "hostPorts": cluster.host_ports,
        "hostLogin": cluster.host_login,
        "runtime": cluster.runtime,
        "upstream": cluster.upstream,
        "programs": report.programs(cluster_dir, cluster),
        "operations": operations.unfinished(cluster_dir),
    }


def _node(cluster: spec.Cluster, machine: spec.Machine) -> str:
    """Return the name under which a machine's kubelet registers, or nothing if the machine is not a node."""
    is_node = machine in cluster.nodes and machine not in cluster.unjoined and not machine.found.is_reset
    return machine.node_name if is_node and cluster.abilities.machines_are_nodes else ""


def _stopped(cluster: spec.Cluster) -> dict[str, Any]:
    powered_off = {"state": "off", "pid": 0, "startedAt": 0.0, "reason": ""}
    machines = [
        {"name": each.name, "role": each.role, "address": each.address, **powered_off} for each in cluster.machines
    ]
    return {
        "running": False,
        "name": cluster.name,
        "pid": 0,
        "apiPort": cluster.api_port,
        "kubernetesVersion": cluster.kubernetes_version,
        "machines": machines,
    }
