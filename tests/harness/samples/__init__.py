"""Inputs for tests, and expected text."""
