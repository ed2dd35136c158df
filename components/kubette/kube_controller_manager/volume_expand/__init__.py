"""Handles the claims that request more storage than they have."""
