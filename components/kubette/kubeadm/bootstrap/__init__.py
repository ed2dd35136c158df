"""Lets a joining machine and the cluster come to trust each other."""
