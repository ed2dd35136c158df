"""Probes the liveness and readiness of containers."""
