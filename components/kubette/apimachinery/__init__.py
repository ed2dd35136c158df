"""Holds the pure functions on Kubernetes objects in wire form that every process shares (upstream's apimachinery)."""
