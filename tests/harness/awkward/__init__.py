"""Gives awkward values to every flag and every configuration field of every program, and looks for tracebacks.

`commands.py` takes the flags from the programs' own tables, and `documents.py` takes the fields from their shapes. So a
new flag or field is tried without a change here. `cases.py` combines them with `values.py`, and `sandbox.py` runs them.
"""
