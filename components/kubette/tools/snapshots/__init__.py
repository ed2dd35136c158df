"""Holds the code that `kubette backup` and `kubette restore` share: the descriptions of etcd's members, the scripts
that run on their machines, and the results.

`plan`, `loss` and `origin` are pure decisions. `reading` finds the members in their machines' files, and `shell` runs
commands on the machines. `marks` and `history` give the evidence of whose snapshot it is.
"""
