"""`kubette export`: everything that a kubeadm cluster on real servers needs to take a cluster over.

`export` is the entry point. `source` reads the running cluster, and `instructions` has the steps on the new servers.
`volume_archives` and `image_archives` save the data, if the user asks for it.
"""
