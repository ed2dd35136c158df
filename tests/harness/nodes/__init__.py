"""Stand-ins for the programs of a node."""
