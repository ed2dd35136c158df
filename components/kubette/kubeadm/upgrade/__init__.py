"""Finds out which upgrades a cluster allows, and reports them."""
