"""Clusters that run upstream's programs: finding, downloading and identifying them, and saying which ones run."""
