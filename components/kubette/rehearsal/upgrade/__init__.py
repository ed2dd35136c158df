"""Checks an upgrade of another cluster, one minor release at a time. It needs no running cluster."""
