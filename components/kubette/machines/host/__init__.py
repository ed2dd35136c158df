"""The host's paths and ports: whose they are, and how ours are copied and deleted."""
