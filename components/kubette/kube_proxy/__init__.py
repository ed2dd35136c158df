"""kube-proxy makes Service addresses work on its machine, with iptables, with nftables or in userspace."""
