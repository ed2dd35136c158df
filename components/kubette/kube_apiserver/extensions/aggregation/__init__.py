"""Group-versions that other servers serve, each named by an APIService (upstream: kube-aggregator)."""
