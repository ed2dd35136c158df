"""Turns booted machines into a cluster: kubeadm or the hard way, external etcd, storage, and the wait for readiness.

`kubette up` boots the machines and runs `kubeadm init` and `kubeadm join` on them, in the way that `kubette ssh` runs a
command. It then adds what kubeadm leaves to the user: the default StorageClass, resource metrics, node labels and
hollow nodes. etcd accepts one new member at a time, first as a learner, and only five seconds after the last one has
connected. So the second of three control planes joins alone, and all other machines join during that wait. With
`--style systemd`, `hard_way.py` sets up units instead. A copy of another cluster has such units too, and gets its
objects from the importer (`importing.py`).

A cluster with one control plane has no `controlPlaneEndpoint`, like kubeadm's default. It moves behind the load
balancer when it gets a second one (`shared_endpoint.py`), and stays there.
"""
