"""Pure: the kinds of the group events.k8s.io."""
