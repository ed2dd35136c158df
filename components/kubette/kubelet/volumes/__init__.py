"""Creates a pod's volumes under /var/lib/kubelet/pods/<uid>/volumes, and keeps them up to date."""
