"""Requests by users with limited rights, which can be sent alike to our API server and to upstream's."""
