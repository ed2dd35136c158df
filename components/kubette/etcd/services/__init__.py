"""Implements the RPCs, with one module per service. They check requests as upstream does, and know nothing of HTTP."""
