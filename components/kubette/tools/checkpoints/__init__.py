"""Checkpoints of a running cluster, and rollbacks to them.

A checkpoint is a copy of the machines' disks and a *baseline*: etcd's keys, and facts about the running machines.
A rollback first works in place. It undoes the changes in etcd as ordinary writes, lets the controllers and kubelets
follow, and compares the machines with the baseline. If that cannot succeed, it boots the copy of the disks.
"""
