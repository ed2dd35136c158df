"""Reads pods from the API server, files and a URL, and maintains the mirror pods of static pods."""
