"""Pure: the kinds of the group scheduling.k8s.io."""
