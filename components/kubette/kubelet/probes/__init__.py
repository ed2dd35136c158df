"""Asking containers whether they live and are ready."""
