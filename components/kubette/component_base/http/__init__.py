"""The set-up of HTTP servers and clients."""
