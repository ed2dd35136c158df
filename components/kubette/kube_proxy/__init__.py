"""kube-proxy makes Service addresses work on its machine, with iptables, with nftables or in userspace.

The `iptables` mode writes upstream's chains. The `nftables` mode needs no program, because `stdx/nftables.py` speaks
netlink. The `userspace` mode is for kernels that offer neither. Unless one of those two is asked for, kube-proxy
takes the first mode that works. The same tests run on all three. The address family is a value (`stdx/ip_family.py`),
and a dual-stack kube-proxy runs the same backend once for each.

Unlike upstream, an ordinary user's kube-proxy splits large transactions (docs/network.md) (`small_transactions.py`).

kube-proxy also enforces network policies. A pure compiler (`network_policy.py`) computes what each pod of the node may
do, and one nf_tables table is replaced with the result. The table filters forwarded packets after the Service address
is translated and before masquerading, where both addresses are the pods' own. Userspace relays connect with the client
pod's address. Pods are watched only while a policy exists.
"""
