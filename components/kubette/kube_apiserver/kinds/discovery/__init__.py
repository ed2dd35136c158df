"""Pure: the kinds of the group discovery.k8s.io."""
