"""Authenticators identify the user of a request, and authorizers decide whether the request is allowed."""
