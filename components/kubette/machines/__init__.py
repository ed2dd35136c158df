"""Builds machines from Linux namespaces, as kind builds them from containers.

A machine has its own namespaces (`isolation/`), root directory (`disk/`) and PID 1, so every node can use upstream's
paths and ports. A cluster's supervisor (`supervision/`) forks its machines, so that they share its imported modules.
The gateway (`gateway/`) provides what a cloud would: load balancers, routes and storage.

For an ordinary user, all this runs inside one user namespace, which grants the right to mount and to create networks.
"""
