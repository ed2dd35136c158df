"""Pure: the kinds of the group flowcontrol.apiserver.k8s.io."""
