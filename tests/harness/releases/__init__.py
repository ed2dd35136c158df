"""Checks that the public Python names of earlier releases still work, with their arguments.

`history.py` chooses the commits and reads their files, `definitions.py` finds the names in their source, and
`comparison.py` looks for those names in the present package. No code of an earlier release is run.
"""
