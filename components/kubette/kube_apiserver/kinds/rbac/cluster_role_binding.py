"""Pure: cluster role bindings: role bindings that hold in every namespace, and outside of them."""

from kubette.kube_apiserver.kinds.rbac.role_binding import RoleBindingStrategy


class ClusterRoleBindingStrategy(RoleBindingStrategy):
    """Reuses the rules for RoleBindings, which check the scope where it matters."""
