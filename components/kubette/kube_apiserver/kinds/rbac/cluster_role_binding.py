"""Pure: cluster role bindings: role bindings that hold in every namespace, and outside of them."""

from kubette.kube_apiserver.kinds.rbac.role_binding import RoleBindingStrategy


class ClusterRoleBindingStrategy(RoleBindingStrategy):
    """The rules of its namespaced sibling ask for the scope where it matters."""
