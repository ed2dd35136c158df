"""Holds the pod code that the whole kubelet shares: field accessors, the known pods, their workers and events."""
