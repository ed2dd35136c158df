"""Loads a cluster in steps and measures upstream's service levels, as clusterloader2 does."""
