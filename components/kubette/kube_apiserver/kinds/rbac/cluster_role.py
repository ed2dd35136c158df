"""Pure: cluster roles: roles that hold in every namespace, and outside of them."""

from kubette.kube_apiserver.kinds.rbac.role import RoleStrategy


class ClusterRoleStrategy(RoleStrategy):
    """The rules of its namespaced sibling ask for the scope where it matters."""
