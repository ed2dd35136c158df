"""The machines that Killercoda gives to a scenario, and the command that makes such a cluster.

A scenario may depend on them without saying so. For example, it expects a preemption because a second pod does not fit.
"""

import re

from kubette.machines import spec
from kubette.stdx.printable import printable

_NAME = "killercoda"
_USUAL_MEMORY_GIB = 2


def node_count(backend: str) -> int:
    """Return the number of nodes of an `imageid`, which is 0 for a machine without Kubernetes."""
    if not backend.startswith("kubernetes"):
        return 0
    # The names with "cluster" are Katacoda's.
    return 2 if "2nodes" in backend or backend.startswith("kubernetes-cluster") else 1


def advice(backend: str, cluster: spec.Cluster) -> str | None:
    """Return a sentence without its subject that says how to get the backend's cluster, or None if this one is it."""
    count = node_count(backend)
    if not count:
        return None
    size = re.search(r"-1node-(\d{1,2})GB", backend)
    memory_gib = int(size[1]) if size else _USUAL_MEMORY_GIB
    sizes = [node.memory_bytes for node in cluster.nodes]
    if sizes == [memory_gib << 30] * count and not cluster.hollow_nodes:
        return None
    # Killercoda's machines have one CPU. The control plane gets another, because its own pods request most of one.
    machines = [f"{{role: control-plane, cpus: 2, memory: {memory_gib}Gi}}"]
    nodes = f"one node with {memory_gib} GiB of memory"
    if count == 2:
        machines.append(f"{{cpus: 1, memory: {memory_gib}Gi}}")
        nodes = f"two nodes with {memory_gib} GiB of memory each"
    config = f"{{apiVersion: kubette.io/v1alpha1, kind: Cluster, machines: [{', '.join(machines)}]}}"
    name = f"{_NAME}-{count}x{memory_gib}g"
    return printable(
        f"was written for {nodes}, and may refuse a right answer in any other cluster.",
        f"Create such a cluster, and then pass --name {name} to kubette lab:",
        f"  echo '{config}' | kubette up --name {name} --config -",
    )
