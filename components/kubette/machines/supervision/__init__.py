"""The supervisor, which is the parent of a cluster's machines, and what it serves to them."""
