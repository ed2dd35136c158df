"""The cluster's clock, and the certificates that expire when it is advanced."""
