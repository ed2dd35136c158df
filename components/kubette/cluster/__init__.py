"""Creates, starts, stops, forks and deletes clusters, and gives access to their machines."""
