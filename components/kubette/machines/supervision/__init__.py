"""The supervisor, which is the parent of a cluster's machines, and what it serves to them.

One supervisor for each cluster is the parent of all its machines. `kubette up` imports every library once, freezes the
heap and forks. All the cluster's Python processes share those pages, which saves most of their memory and half of the
start time. Before it forks, it fills the holes in its heap (`kernel/shared_heap.py`), so that its children copy fewer
pages. The bytecode of its dataclasses' methods is cached in a private directory of the user's
(`machines/host/user_cache.py`), because a cluster writes nothing but Python's own `.pyc` files into the installed
package. Such a trick stays only while it saves a twentieth of the start or of the memory. It checks its assumptions,
and turns itself off if they fail. The imports use only one core, so a boot avoids large libraries that it hardly needs.
It builds its network with our own netlink client (`stdx/netlink.py`).

Each trick was measured by turning it off, in medians of seven interleaved starts of the default cluster, with the PSS
read five seconds later. Single starts vary by a fifth. With all tricks, a start took 5.33 s and 448 MB. It took 6.00 s
without `dataclass_cache`. Without `shared_heap`, but with a frozen heap, it took 509 MB. `fresh_randomness` saves
nothing.

A new cluster's RSA keys are generated in memory while `kubette up` imports the components
(`cluster/provision/spare_keys.py`).

OpenSSL notices a fork only by a changed process ID, and IDs repeat across PID namespaces. `fresh_randomness.py`
makes sure that it notices every fork.
"""
