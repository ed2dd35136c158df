"""Serves subresources and kinds that are not stored. `table` maps `(resource, subresource, verb)` to a handler."""
