"""Plays drains and outages on a simulation, and says what they do to each workload."""
