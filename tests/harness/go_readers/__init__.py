"""Compares our readers of URLs, addresses and times with Go's standard library."""
