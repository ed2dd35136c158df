"""Checks the settings of components before any machine boots, and names all their mistakes at once.

Otherwise a mistake would show only minutes later, as a component that never became healthy.
"""

from collections.abc import Iterator, Sequence

from kubette.api import releases
from kubette.cluster.errors import ConfigError
from kubette.cluster.provision import kubeadm_patches
from kubette.machines import spec
from kubette.stdx.printable import printable


def check(cluster: spec.Cluster, has_cgroup_v1: bool = False) -> None:
    """Raise ConfigError if kubeadm or a component would refuse the settings of a machine that has not joined yet."""
    machines = _to_check(cluster)
    if not machines:
        return
    if malformed := list(filter(None, _malformed_patches(cluster, machines))):
        raise ConfigError(printable(*malformed))
    refusers: dict[str, dict[str, None]] = {}
    for refuser, error in _errors(cluster, machines, has_cgroup_v1):
        refusers.setdefault(error, {})[refuser] = None
    if refusers:
        heading = f"Kubernetes {cluster.kubernetes_version} does not start with these settings:"
        lines = [f"  {', '.join(names)}: {' '.join(error.splitlines())}" for error, names in refusers.items()]
        raise ConfigError(printable(heading, *lines))


def _to_check(cluster: spec.Cluster) -> list[spec.Machine]:
    """Return the new machines with patches of their own, and in a new cluster also one of each other kind."""
    new = [machine for machine in cluster.nodes if machine.name not in cluster.joined]
    patched = [machine for machine in new if machine.kubeadm_patches]
    if cluster.initialized or (cluster.components == spec.Components() and not patched):
        return patched
    first = cluster.control_planes[0]
    plain = {machine.role: machine for machine in new if machine != first and not machine.kubeadm_patches}
    return [first, *(machine for machine in patched if machine != first), *plain.values()]


def _malformed_patches(cluster: spec.Cluster, machines: Sequence[spec.Machine]) -> Iterator[str]:
    minor = releases.parse(cluster.kubernetes_version).minor
    of_init = kubeadm_patches.INIT_KINDS
    of_join = (kubeadm_patches.JOIN_KIND,)
    for patch in () if cluster.initialized else cluster.components.kubeadm_patches:
        yield kubeadm_patches.problem(patch, of_init + of_join, "the cluster", minor)
    for machine in machines:
        kinds = of_init if kubeadm_patches.runs_init(cluster, machine) else of_join
        for patch in machine.kubeadm_patches:
            yield kubeadm_patches.problem(patch, kinds, f'machine "{machine.name}"', minor)


def _errors(cluster: spec.Cluster, machines: Sequence[spec.Machine], has_cgroup_v1: bool) -> Iterator[tuple[str, str]]:
    """Yield each error after the program that it stops."""
    # A cluster with the default settings is spared these imports.
    from kubette.cluster.provision import planned_starts
    from kubette.program_options import refusals

    planner = planned_starts.Planner(cluster, has_cgroup_v1)
    for machine in machines:
        for start in planner.starts(machine):
            if start.program not in cluster.foreign_programs:  # It may well take what ours refuses.
                found = refusals.of(start)
                yield from ((start.program, error) for error in found.problems + found.tolerable_problems)
    yield from (("kubeadm", error) for error in planner.errors)
