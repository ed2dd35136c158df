"""Pure: the kinds of the group resource.k8s.io."""
