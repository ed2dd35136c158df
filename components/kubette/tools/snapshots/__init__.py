"""Holds the code that `kubette backup` and `kubette restore` share: the descriptions of etcd's members, the scripts
that run on their machines, and the results.

`plan` and `loss` are pure decisions. `reading` finds the members in their machines' files, and `shell` runs commands on
the machines.
"""
