"""Calls admission and conversion webhooks over HTTPS."""
