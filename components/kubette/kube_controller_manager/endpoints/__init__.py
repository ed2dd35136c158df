"""Maintains the older Endpoints objects (core/v1), one for each Service."""
