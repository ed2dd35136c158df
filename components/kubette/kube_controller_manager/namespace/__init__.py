"""Deletes the content of terminating namespaces, and then removes their finalizer."""
