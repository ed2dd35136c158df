"""Publishes the cluster's CA as kube-root-ca.crt in every namespace, so that pods can verify the API server."""
