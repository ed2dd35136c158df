"""Pure: cluster roles: roles that hold in every namespace, and outside of them."""

from kubette.kube_apiserver.kinds.rbac.role import RoleStrategy


class ClusterRoleStrategy(RoleStrategy):
    """Reuses the rules for Roles, which check the scope where it matters."""
