"""Clusters and faults for other people's tests."""
