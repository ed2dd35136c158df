#!/bin/sh -e
# The packaged CoreDNS is older than the cache's option `disable`, which kubeadm uses. So it gets a copy without it.
sed -E '/^\s*disable (success|denial)/d' /etc/coredns/Corefile >/dev/shm/Corefile
exec /usr/bin/coredns "$@" -conf /dev/shm/Corefile
