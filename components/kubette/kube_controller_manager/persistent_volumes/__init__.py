"""Binds claims to volumes, reclaims the volumes of deleted claims, and protects both while they are in use."""
