"""Fills the virtual environment that scripts/install has made. Only Python's own library is there at first.

The installation is limited by CPU time, so it does little and uses every core:

- uv fetches and unpacks the packages, in a fraction of pip's time. pip fetches uv, and both check the lock's hashes.
- pip's settings decide where packages come from. If uv cannot follow one of them, or fails, pip does all the work.
- Modules are compiled on the cores that the other steps leave idle.
"""
