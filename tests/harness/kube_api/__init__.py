"""API servers without a cluster, their clients, and the servers that they call."""
