"""Whole clusters, and what their administrators do to them."""
