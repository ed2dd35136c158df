"""Knows the earlier formats of a cluster's directory, so that all other code knows only today's.

`cluster.json` names the format of its directory. A checkpoint's `disks/` is such a directory too, with a format of its
own. Formats 1 to 4 were not recorded. So a directory without a number gets all steps, and each step tells from the
shapes whether it has anything to do.

Reading writes nothing: `record.py` and `documents.py` bring the host's files up to date in memory. Before an operation
changes a stopped cluster, `migration.py` stores those files, runs the steps of `machine_disks.py`, and writes
`cluster.json` last. Every step can be repeated, so the next command finishes a migration that was killed.

A checkpoint and the original of a fork are only read. The steps run on the disks that were copied from them.
"""
