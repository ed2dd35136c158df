"""A running member: the server, its parts, and the loop that drives Raft."""
