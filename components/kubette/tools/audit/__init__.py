"""Checks a cluster against the CIS Kubernetes Benchmark, as kube-bench does.

`gather` collects the facts, and `benchmark` judges them without any I/O.
"""
