"""A node's own credentials for registries: those in its config.json, and those of the programs that it runs."""
