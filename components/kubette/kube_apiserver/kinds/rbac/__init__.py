"""Pure: the kinds of the group rbac.authorization.k8s.io."""
