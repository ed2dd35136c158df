"""Tells what happened to one pod. `gather` collects the records, and `story` orders them without any I/O."""
