"""Turns booted machines into a cluster: kubeadm or the hard way, external etcd, storage, and the wait for readiness."""
