"""Makes a harmless copy of a cluster from its snapshot or from dumps of its objects."""
