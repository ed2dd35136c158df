"""Runs a Job's pods until enough of them have succeeded, and cleans up finished Jobs."""
