"""The way from the API server to kubelets, pods, Services and aggregated servers, on behalf of a client."""
