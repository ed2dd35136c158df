"""Talks to the other members: connections, snapshot transfers, and comparisons of hashes and versions."""
