"""Maintains the node outside the pod workers: eviction, garbage collection, logs and shutdown."""
