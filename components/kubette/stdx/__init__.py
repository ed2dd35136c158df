"""Adds what the standard library lacks. Nothing in this package knows about Kubernetes or Raft."""
