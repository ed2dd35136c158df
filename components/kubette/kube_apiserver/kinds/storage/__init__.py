"""Pure: the kinds of the group storage.k8s.io."""
