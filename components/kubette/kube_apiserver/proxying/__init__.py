"""Proxies clients' requests to kubelets, pods, Services and aggregated servers."""
