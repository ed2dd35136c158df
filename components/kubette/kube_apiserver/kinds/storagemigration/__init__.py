"""Pure: the kinds of the group storagemigration.k8s.io."""
