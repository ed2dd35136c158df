"""Group-versions that other servers answer, each named by an APIService (upstream: kube-aggregator)."""
