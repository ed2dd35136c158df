"""Pure: the kinds of the group certificates.k8s.io."""
