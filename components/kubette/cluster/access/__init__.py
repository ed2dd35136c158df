"""Access to a cluster from the host: commands on machines, kubeconfigs, journals and the image store."""
