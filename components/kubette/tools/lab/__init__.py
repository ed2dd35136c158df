"""Exercises on a running cluster. Each is a YAML file in `exercises/`, which a `session` sets up and grades."""
