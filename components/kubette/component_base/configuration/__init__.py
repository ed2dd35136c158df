"""Reads and checks the files that users give to programs."""
