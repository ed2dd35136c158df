"""`kubette export`: everything that a kubeadm cluster on real servers needs to take a cluster over.

`export` is the entry point. `source` reads the running cluster, and the other modules decide without I/O.
"""
