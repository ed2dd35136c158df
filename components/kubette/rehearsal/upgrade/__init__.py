"""`kubette rehearse upgrade`: lists what would stop or harm an upgrade, without a cluster.

`inventory.py` collects how each node is set up. For each minor release on the way, `starts.py` works out what the
components would be started with, and `refused.py` asks their own checks. `dropped.py` finds what kubeadm overwrites.
"""
