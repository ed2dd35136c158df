"""Calls the CNI plugins that /etc/cni/net.d names. This package is imported only when a node has such plugins."""
