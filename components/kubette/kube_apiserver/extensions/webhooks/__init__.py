"""Servers that the API server asks by HTTPS: for admission and for conversion."""
