"""Fills the virtual environment that scripts/install has made. Only Python's own library is there at first.

The installation is limited by CPU time, so it does little and uses every core:

- uv fetches and unpacks the packages, in a fraction of pip's time. pip fetches uv, and both check the lock's hashes.
- pip's settings decide where packages come from. Unless they are plain (`uv_choice`), pip does all the work.
  It also takes over if uv fails.
- Modules are compiled on the cores that the other steps leave idle.
"""
