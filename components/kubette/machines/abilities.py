"""Pure: what each kind of cluster can do. Other code asks about an ability, and not whether a cluster is a copy."""

from dataclasses import dataclass, replace


@dataclass(frozen=True, kw_only=True)
class Abilities:
    # The machines run a kubelet, a runtime and kube-proxy, and the Nodes are theirs. A copy's Nodes are the original's.
    machines_are_nodes: bool
    # A pod has containers. In a copy it is only an object.
    runs_pods: bool
    # The addresses of pods and Services, node ports and load balancers lead somewhere.
    has_network: bool
    # The cluster may reach the world outside the computer.
    may_go_online: bool
    # The controller manager and the scheduler hold their leases. In a copy, the leases are those of the original.
    elects_leaders: bool
    # kubette has installed the components and add-ons, so it knows their versions and expects them to become healthy.
    is_installed_by_kubette: bool


ORDINARY = Abilities(
    machines_are_nodes=True,
    runs_pods=True,
    has_network=True,
    may_go_online=True,
    elects_leaders=True,
    is_installed_by_kubette=True,
)
BY_HAND = replace(ORDINARY, is_installed_by_kubette=False)
COPY = Abilities(
    machines_are_nodes=False,
    runs_pods=False,
    has_network=False,
    may_go_online=False,
    elects_leaders=False,
    is_installed_by_kubette=False,
)
