"""Pure: the kinds of the group apiregistration.k8s.io."""
