"""The flags and configuration fields of kube-proxy."""
