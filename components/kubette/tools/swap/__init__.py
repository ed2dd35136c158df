"""`kubette swap`: replaces the program of one component in a running cluster, machine by machine."""
