"""Allocates values that must be unique in the cluster: Service addresses and node ports."""
