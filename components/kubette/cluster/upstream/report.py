"""Says whose program each component of a cluster is, and what follows from that."""

import dataclasses

from kubette.component_base.installation import foreign_program
from kubette.component_base.installation.foreign_program import ForeignProgram
from kubette.machines import layout, spec
from kubette.machines.disk import replacements


def machines_of(cluster: spec.Cluster, component: str) -> tuple[spec.Machine, ...]:
    """Return the machines on which a component runs."""
    if component in foreign_program.NODE:
        return cluster.nodes
    if component == "etcd" and cluster.external_etcd:
        return (cluster.external_etcd,)
    return cluster.control_planes


def programs(cluster_dir: layout.Layout, cluster: spec.Cluster) -> list[dict[str, object]]:
    """Return the `programs` of a cluster's status. During a swap, a component has two entries."""
    entries = []
    for component in foreign_program.COMPONENTS:
        machines: dict[ForeignProgram | None, list[str]] = {}
        for machine in machines_of(cluster, component):
            program = replacements.selected(cluster_dir, machine.name, component)
            machines.setdefault(program, []).append(machine.name)
        for program, names in machines.items():
            shown = program or ForeignProgram(foreign_program.KUBETTE, version="", source="", sha256="")
            entries.append({"component": component, **dataclasses.asdict(shown), "machines": names})
    return entries


def notes(cluster: spec.Cluster) -> list[str]:
    """Return what the user of a cluster with upstream's programs might not expect."""
    running = cluster.foreign_programs
    found = []
    if cluster.upstream and "etcd" not in running:
        found.append(
            f"etcd is kubette's: {cluster.upstream} had no etcd. "
            "For the real one, put it into that directory and create the cluster again."
        )
    if "kube-proxy" in running:
        found.append("NetworkPolicies are not enforced: that is done by kubette's kube-proxy, and not by upstream's.")
    return found
