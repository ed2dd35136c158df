"""Signs the cluster-info that `kubeadm join` trusts, and deletes expired bootstrap tokens."""
