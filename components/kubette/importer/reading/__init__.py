"""Turns users' files into the objects of one cluster (`inputs`), and writes those as an etcd snapshot (`database`).

Reading has two passes, because the defaults of an object depend on the release, which only the objects tell:

1. `unpacking` yields the files of each input. `gathering` sorts them, and `moments` chooses those that describe the
   cluster. `snapshots`, `kine`, `microk8s`, `velero` and `dumps` find their objects, which stay encoded (`raw`).
2. `preparation` decodes, checks and defaults one object at a time.

Nothing here runs a program, opens a connection, or writes to an input.
"""
