"""The Python API: `Cluster`, its machines, and the programs and watches that work with it.

`kubette/__init__.py` exports the public names. Nothing here forks the caller's process, sets a signal handler or runs
an event loop. What needs that runs in a `worker` process.
"""
