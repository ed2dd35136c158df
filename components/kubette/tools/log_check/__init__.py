"""Finds crashes, internal errors and error lines in the logs of kubette's own programs."""
